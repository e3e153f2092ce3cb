// Lets tsc check the SDK without its packages installed. A project has the real types from @types/node.

declare module "*?late";
declare module "@jridgewell/sourcemap-codec";
declare module "@noble/ciphers/*";
declare module "@noble/hashes/*";
declare module "buffer";
declare module "componentize-qjs";
declare module "esbuild";
declare module "events";
declare module "fflate";
declare module "moment-timezone";
declare module "node:*";
declare module "path-browserify";
declare module "punycode/*";
declare module "unicode-segmenter/*";

declare const Buffer: any;
declare const URL: any;
declare const process: any;

interface ImportMeta {
  url: string;
}
