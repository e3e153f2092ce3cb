import { serde } from "millstream";

export default serde({
  name: "packed-reading",
  doc: "Stores a sensor's number and its degrees in 10 bytes.",
  encode(value) {
    const { sensor, degrees } = value ?? {};
    const isSensor = Number.isInteger(sensor) && sensor >= 0 && sensor <= 65535;
    const isDegrees = Number.isFinite(degrees) || typeof degrees === "bigint";
    if (!isSensor || !isDegrees) throw new Error("expected a sensor from 0 to 65535 and degrees");

    const view = new DataView(new ArrayBuffer(10));
    view.setUint16(0, sensor);
    view.setFloat64(2, Number(degrees));
    return new Uint8Array(view.buffer);
  },
  decode(bytes) {
    if (bytes.length !== 10) throw new Error("expected 10 bytes");

    const view = new DataView(bytes.buffer, bytes.byteOffset);
    return { sensor: view.getUint16(0), degrees: view.getFloat64(2) };
  },
});
