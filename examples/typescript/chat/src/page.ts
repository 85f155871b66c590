// Serves the page, whose script is in web/.

import script from "../web/chat.ts?script";

const html = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Chat</title>
<style>
  :root { color-scheme: light dark; font: 16px/1.5 system-ui; }
  body { max-width: 40rem; margin: 2rem auto; padding: 0 1rem; }
  ol { list-style: none; padding: 0; overflow-wrap: anywhere; }
  input, button { font: inherit; }
  fieldset { border: 0; margin: 0; padding: 0; }
  mark { position: fixed; pointer-events: none; padding: 0 0.4rem; border-radius: 0 0.6rem 0.6rem; }
</style>
<h1>Chat</h1>
<form id="login">
  <label>Name <input id="name" required maxlength="40" autocomplete="nickname"></label>
  <button>Join</button>
</form>
<p id="status" role="status"></p>
<ol id="said" aria-live="polite"></ol>
<form id="say">
  <fieldset id="fields" disabled>
    <label>Message <input id="text" required maxlength="1000" autocomplete="off"></label>
    <button>Send</button>
  </fieldset>
</form>
<div id="cursors" aria-hidden="true"></div>
<script type="module">${script}</script>
</html>`;

export const page = {
  fetch: (): Response => new Response(html, { headers: { "content-type": "text/html; charset=utf-8" } }),
};
