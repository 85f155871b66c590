module example.com/shopping-cart

go 1.24

require (
	google.golang.org/protobuf v1.36.12
	stead v0.0.0
)

replace stead => ../../../guest-sdk/go

// `stead build` runs these.
tool (
	google.golang.org/protobuf/cmd/protoc-gen-go
	stead/cmd/builder
)
