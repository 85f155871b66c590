// Package abi implements wit/function.wit by the component model's canonical ABI. Outside WebAssembly it is empty.
package abi

// SDK is the name and version that a module reports.
const SDK = "stead-sdk-go/0.4.0"
