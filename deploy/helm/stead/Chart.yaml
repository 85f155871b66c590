apiVersion: v2
name: stead
description: A cluster of Stead, a host for stateful functions in WebAssembly
type: application
version: 0.4.0
# The version of Stead, and the tag of the image unless image.tag is set.
appVersion: "0.4.0"
# Older versions have no `sleep` action for lifecycle hooks.
kubeVersion: ">=1.30.0-0"
keywords: [stateful functions, webassembly, event sourcing]
