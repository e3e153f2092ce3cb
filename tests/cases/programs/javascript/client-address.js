// Classify the first address of X-Forwarded-For.
import net from 'node:net';

export const inputs = [
  '192.168.1.20, 10.0.0.1',
  '2001:db8::1',
  '203.0.113.77',
  '999.1.1.1',
];

export function handle(text) {
  const ip = text.split(',')[0].trim();
  const version = net.isIP(ip);
  if (version !== 4) return { ip, version };
  const n = ip.split('.').reduce((a, o) => (a << 8 | +o) >>> 0, 0);
  return { ip, version, n, private: n >>> 24 === 10 || n >>> 16 === 0xc0a8 || n >>> 20 === 0xac1 };
}
