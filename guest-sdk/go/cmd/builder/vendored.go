//go:build vendored

package main

// A build may add this import to a project, so `go mod vendor` must keep the package.
import _ "stead/steadhttp"
