/** The static files of the `cctl ui` page. They contain no node data, so they are served without a session. */
import { bundleUiAsset } from "./bundle.ts" with { type: "macro" };

const html = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Corium</title>
<link rel="icon" href="/icon.svg">
<link rel="stylesheet" href="/page.css">
<script type="module" src="/page.js"></script>
<body><noscript>This page needs JavaScript.</noscript></body>
</html>
`;

const icon = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><path d="M13 4.5a6 6 0 1 0 0 7" fill="none" stroke="#3b7dd8" stroke-width="3"/></svg>`;

export const uiStaticAssets: ReadonlyMap<string, { readonly type: string; readonly text: string }> = new Map([
  ["/", { type: "text/html", text: html }],
  ["/icon.svg", { type: "image/svg+xml", text: icon }],
  ["/page.css", { type: "text/css", text: bundleUiAsset("style.css") }],
  ["/page.js", { type: "text/javascript", text: bundleUiAsset("main.tsx") }],
]);
