;; Keeps the place of a library in the component. The build puts the real one there if a module uses it.
(module
  (func (export "put") (param i64) unreachable)
  (func (export "run") (result i64) unreachable)
  (func (export "take") (result i64) unreachable))
