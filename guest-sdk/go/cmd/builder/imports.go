package main

import (
	"slices"

	"google.golang.org/protobuf/types/descriptorpb"
)

// withoutUnusedImports leaves out the files with options that Stead supplies, unless the project uses a type of theirs.
//
// Only the host reads these options. Their Go code would link descriptorpb into every module.
// Each file must stand after its imports.
func withoutUnusedImports(
	files []*descriptorpb.FileDescriptorProto,
	isWanted func(name string) bool,
) []*descriptorpb.FileDescriptorProto {
	usedTypes := map[string]bool{}
	isKept := map[string]bool{}
	var kept []*descriptorpb.FileDescriptorProto
	for _, file := range slices.Backward(files) {
		if isWanted(file.GetName()) || definesAny(file, usedTypes) {
			noteTypes(file, usedTypes)
			isKept[file.GetName()] = true
			kept = append(kept, file)
		}
	}
	slices.Reverse(kept)
	for _, file := range kept {
		var imports []string
		var public []int32
		for index, name := range file.Dependency {
			if !isKept[name] {
				continue
			}
			if slices.Contains(file.PublicDependency, int32(index)) {
				public = append(public, int32(len(imports)))
			}
			imports = append(imports, name)
		}
		file.Dependency = imports
		file.PublicDependency = public
		file.WeakDependency = nil
	}
	return kept
}

func definesAny(file *descriptorpb.FileDescriptorProto, types map[string]bool) bool {
	return containsAny("."+file.GetPackage(), file.MessageType, file.EnumType, types)
}

func containsAny(
	scope string,
	messages []*descriptorpb.DescriptorProto,
	enums []*descriptorpb.EnumDescriptorProto,
	types map[string]bool,
) bool {
	for _, message := range messages {
		name := scope + "." + message.GetName()
		if types[name] || containsAny(name, message.NestedType, message.EnumType, types) {
			return true
		}
	}
	for _, enum := range enums {
		if types[scope+"."+enum.GetName()] {
			return true
		}
	}
	return false
}

func noteTypes(file *descriptorpb.FileDescriptorProto, types map[string]bool) {
	for _, service := range file.Service {
		for _, method := range service.Method {
			types[method.GetInputType()] = true
			types[method.GetOutputType()] = true
		}
	}
	noteFields(file.Extension, file.MessageType, types)
}

func noteFields(fields []*descriptorpb.FieldDescriptorProto, nested []*descriptorpb.DescriptorProto, types map[string]bool) {
	for _, field := range fields {
		types[field.GetTypeName()] = true
		types[field.GetExtendee()] = true
	}
	for _, message := range nested {
		noteFields(slices.Concat(message.Field, message.Extension), message.NestedType, types)
	}
}
