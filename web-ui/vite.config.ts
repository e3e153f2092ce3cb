// Build and development server settings. `MILLSTREAM_HTTP` is the node that the development server forwards to.
import react from "@vitejs/plugin-react";
import { defineConfig } from "vitest/config";

const node = process.env.MILLSTREAM_HTTP ?? "http://127.0.0.1:8080";

export default defineConfig({
  // Asset URLs are relative to `<base href>`, so the UI works under any path prefix.
  base: "./",
  plugins: [react()],
  build: {
    target: "es2023",
    // The Content Security Policy forbids data: URLs for scripts and styles.
    assetsInlineLimit: 0,
    // The editor is the largest file, and loads on demand.
    chunkSizeWarningLimit: 550,
    modulePreload: { polyfill: false },
    rolldownOptions: {
      output: {
        // Without groups, every module that two pages share becomes a file of its own. The libraries are separate so
        // that they stay cached across upgrades.
        codeSplitting: {
          groups: [
            // Those of the charts and of the editor load on demand.
            { name: "libraries", test: /node_modules\/(?!uplot|@codemirror|@lezer|@marijn|crelt|style-mod|w3c-keyname)/ },
            { name: "shared", test: /web-ui\/src\/(parts\/|json\/|\w+\/(queries|search)\.ts|units\.ts)/ },
          ],
        },
      },
    },
  },
  server: {
    host: "127.0.0.1",
    proxy: {
      "^/(api|subjects|schemas|config)/": {
        target: node,
        changeOrigin: true,
        configure: (proxy) => {
          // The node would reject the development server's origin.
          proxy.on("proxyReq", (request) => request.removeHeader("origin"));
        },
      },
    },
  },
  // The test that fills the results store can exceed the default timeout of 5 seconds on a busy machine.
  test: { environment: "node", include: ["src/**/*.test.ts"], testTimeout: 120_000 },
});
