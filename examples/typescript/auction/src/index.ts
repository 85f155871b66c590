// An auction site: an entity, a view with five lists, and a page.

import { auction } from "./auction.js";
import { lists } from "./lists.js";
import { page } from "./page.js";

export default [auction, lists, page];
