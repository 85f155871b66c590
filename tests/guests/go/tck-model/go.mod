// Go initializes packages in the order of their paths. As in most projects, these come before "stead".
module example.com/tck-model

go 1.24

require (
	google.golang.org/protobuf v1.36.12
	stead v0.0.0
)

replace stead => ../../../../guest-sdk/go

// `stead build` runs these.
tool (
	google.golang.org/protobuf/cmd/protoc-gen-go
	stead/cmd/builder
)
