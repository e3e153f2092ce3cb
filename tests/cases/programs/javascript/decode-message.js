// Decode a base64 JSON queue message.
export const inputs = [{ data: 'eyJpZCI6NDJ9' }, { data: 'b29wcw==' }];

export function handle(value) {
  const bytes = Buffer.from(value.data, 'base64');
  try {
    return { size: bytes.length, body: JSON.parse(bytes.toString('utf8')) };
  } catch (error) {
    console.error('Bad payload:', error.message);
    return { size: bytes.length, error: error.name };
  }
}
