// Unpack a 64-bit snowflake id.
export const inputs = ['1541815603606036480', '1212092628029698048'];
const EPOCH = 1288834974657n;

export function handle(value) {
  const id = BigInt(value);
  return {
    createdAt: new Date(Number((id >> 22n) + EPOCH)).toISOString(),
    worker: Number((id >> 12n) & 1023n),
    short: id.toString(36),
  };
}
