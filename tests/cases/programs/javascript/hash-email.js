// Pseudonymise an email address and pick an experiment group.
import { createHash } from 'node:crypto';

export const inputs = [{ email: ' Ana@Example.com ' }, { email: 'bo@example.org' }];

export function handle(value) {
  const email = value.email.trim().toLowerCase();
  const digest = createHash('sha256').update(email).digest();
  return { id: digest.toString('hex'), group: digest.readUInt32BE(0) % 2 ? 'test' : 'control' };
}
