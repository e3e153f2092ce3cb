import { expect, test } from "vitest";
import { fieldFinder } from "./declarations";

const AVRO = `{"type": "record", "name": "id", "fields": [
  {"type": {"type": "array", "items": {"type": "record", "name": "Leg", "fields": [
    {"name": "id", "type": "int", "doc": "a \\" }"}]}},
   "name": "legs"},
  {"name": "id", "type": "long"}]}`;

const JSON_SCHEMA = `{"$defs": {"a": {"properties": {"id": true}}}, "properties": {
  "properties": {"properties": {
    "id": true}},
  "either": {"oneOf": [
    {"properties": {"id": {}}}, {"properties": {"id": {}}}]},
  "id": {"type": "string"}}}`;

const PROTOBUF = `message Trip { // int64 id = 1; }
  message Leg { int64 id = 1 [json_name = "}"]; }
  oneof either {
    int64 id = 2; } }
message Other { /* { */ int64 id = 1; }`;

test.each([
  ["AVRO", AVRO, { id: "5:13", "legs[].id": "3:15", "legs[].removed": "4:13", removed: undefined, "": undefined }],
  ["JSON", JSON_SCHEMA, { id: "6:4", "properties.id": "3:6", "either.id": "4:4", type: undefined }],
  ["PROTOBUF", PROTOBUF, { "Trip.id": "4:11", "Trip.Leg.id": "2:23", "Other.id": "5:31", "Other.removed": "5:9" }],
])("a field of %s is found among others of its name", (format, text, expected) => {
  const found = Object.keys(expected).map(fieldFinder(text, format));
  expect(found.map((at) => at && `${at.line}:${at.column}`)).toEqual(Object.values(expected));
});
