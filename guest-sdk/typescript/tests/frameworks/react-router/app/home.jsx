import { redirect } from "react-router";
import { Counter } from "../server/gen/counter.js";

// sample: load
export const loader = ({ context }) => context.stead.call(Counter.add({ id: "visits", amount: 1 }));
// sample: end

export async function action({ request, context }) {
  const amount = Number((await request.formData()).get("amount"));
  await context.stead.call(Counter.add({ id: "visits", amount }));
  return redirect("/", 303);
}

export default function Home({ loaderData }) {
  return <h1>{`Visit ${loaderData.value}`}</h1>;
}
