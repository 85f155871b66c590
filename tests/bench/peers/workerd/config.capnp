using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  services = [
    (name = "carts", worker = .carts),
    # The command line gives the path.
    (name = "data", disk = (writable = true)),
  ],
  sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "carts")],
);

const carts :Workerd.Worker = (
  modules = [
    (name = "workerd/worker.mjs", esModule = embed "worker.mjs"),
    (name = "cart.mjs", esModule = embed "../cart.mjs"),
  ],
  compatibilityDate = "2026-12-11",
  durableObjectNamespaces = [(className = "Cart", uniqueKey = "carts", enableSql = true)],
  durableObjectStorage = (localDisk = "data"),
  bindings = [(name = "CARTS", durableObjectNamespace = "Cart")],
);
