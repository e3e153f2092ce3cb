// Build a signed form body for a webhook.
import { createHmac } from 'crypto';

type Form = Record<string, string>;
export const inputs: Form[] = [{ order: '17', state: 'paid in full' }, { name: 'Zoë' }];

export function handle(value: Form) {
  const body = new URLSearchParams(value).toString();
  const signature = createHmac('sha256', 'example-key').update(body).digest('base64url');
  return { body, signature };
}
