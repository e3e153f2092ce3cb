// Mask personal details in a copy of the event.
export const inputs = [{ user: { phone: '2025550143', dob: '1990-01-02' }, note: 'Mail a@example.com' }, { user: {} }];

export function handle(value) {
  const copy = structuredClone(value);
  delete copy.user.dob;
  copy.user.phone &&= copy.user.phone.slice(-4).padStart(10, '*');
  copy.note &&= copy.note.replace(/[\w.+-]+@[\w.-]+/g, '[email]');
  return copy;
}
