// The models of the compatibility tests: each command lists the steps to take. `tests/guests/tck-model` is the same in
// Rust, and supplies the workflow.
package main

func main() {}
