// The app in Stead. The benchmark makes a project of this file, with the .proto of the shopping cart.

import { appWith } from "./app.mjs";
import { ShoppingCart } from "./gen/app.js";

export default appWith((ctx, userId) => ctx.call(ShoppingCart.getCart({ userId })));
