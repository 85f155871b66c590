// SvelteKit's build needs this of Node.js 22, and the SDK is tested with Node.js 20.

Promise.withResolvers ??= () => {
  let resolvers;
  const promise = new Promise((resolve, reject) => (resolvers = { resolve, reject }));
  return { promise, ...resolvers };
};
