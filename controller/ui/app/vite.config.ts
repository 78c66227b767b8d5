import { defineConfig } from "vite";

// The bundle is embedded in the binary and served from /ui/assets/. It has no source maps, and no
// inline scripts because the CSP forbids them. "npm run dev" proxies API calls to the controller at
// ALLUVIUM_URL, or to a local controller if that is unset.
const controller = process.env["ALLUVIUM_URL"] ?? "http://127.0.0.1:9000";

export default defineConfig({
  base: "/ui/",
  oxc: { jsx: { runtime: "automatic", importSource: "preact" } },
  build: { outDir: "../dist", emptyOutDir: false, modulePreload: { polyfill: false }, assetsInlineLimit: 0 },
  server: { proxy: { "^/(?!ui/)": { target: controller, changeOrigin: true, headers: { origin: controller } } } },
});
