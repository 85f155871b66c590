import { redirect } from "@sveltejs/kit";
import { getRequestEvent } from "$app/server";
import { Counter } from "../../server/gen/counter.js";

// sample: load
export const load = ({ platform }) => platform.call(Counter.add({ id: "visits", amount: 1 }));
// sample: end

export const actions = {
  async default({ request }) {
    const amount = Number((await request.formData()).get("amount"));
    // After an await, this needs AsyncLocalStorage.
    await getRequestEvent().platform.call(Counter.add({ id: "visits", amount }));
    redirect(303, "/");
  },
};
