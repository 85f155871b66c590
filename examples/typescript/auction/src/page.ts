// Serves the page. Its script fills the lists.

import { action } from "@stead/sdk";
import script from "../web/site.ts?script";
import type { HttpBody } from "./gen/google/api/httpbody.js";
import { Page } from "./gen/page.js";

const html = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Auctions</title>
<style>
  :root { color-scheme: light dark; font: 16px/1.5 system-ui; }
  body { max-width: 48rem; margin: 2rem auto; padding: 0 1rem; }
  form { display: flex; gap: 0.5rem; flex-wrap: wrap; margin: 0.5rem 0; }
  input, button { font: inherit; }
  li { overflow-wrap: anywhere; }
  #fault { position: sticky; top: 0; background: Canvas; font-weight: bold; }
</style>
<h1>Auctions</h1>
<p id="fault" role="alert"></p>
<form id="sign-in"><label>Token <input name="token" type="password" required></label><button>Sign in</button></form>
<form id="offer">
  <label>Title <input name="title" required maxlength="200"></label>
  <label>Seconds <input name="seconds" type="number" min="1" value="300" required></label>
  <button>Offer</button>
</form>
<h2>Ending soon</h2>
<label>Your bid in cents <input id="cents" type="number" min="1" value="100"></label>
<ul id="ending-soon" aria-label="Ending soon"></ul>
<h2>My bids</h2>
<ul id="my-bids" aria-label="My bids"></ul>
<h2>Search</h2>
<form id="search"><label>Words <input name="words" required></label><button>Search</button></form>
<ul id="found" aria-label="Found"></ul>
<h2>By seller</h2>
<form id="seller"><label>Seller's name <input name="seller" required></label><button>Show</button></form>
<ul id="by-seller" aria-label="By seller"></ul>
<button id="more" hidden>More</button>
<h2>Revenue</h2>
<ul id="revenue" aria-label="Revenue"></ul>
<script type="module">${script}</script>`;

class Site {
  open(): HttpBody {
    return { contentType: "text/html; charset=utf-8", data: new TextEncoder().encode(html), extensions: [] };
  }
}

export const page = action(Site, { service: Page });
