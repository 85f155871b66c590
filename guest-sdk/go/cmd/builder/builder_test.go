package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/descriptorpb"
)

func parse(t *testing.T, text string) []*descriptorpb.FileDescriptorProto {
	t.Helper()
	set := &descriptorpb.FileDescriptorSet{}
	if err := prototext.Unmarshal([]byte(text), set); err != nil {
		t.Fatal(err)
	}
	return set.File
}

func TestGoPackageIsObeyedOnlyWhereItCanBeImported(t *testing.T) {
	project, err := readModule()
	if err != nil {
		t.Fatal(err)
	}
	project.Module.Path = "cart"
	const ofDependency = "google.golang.org/protobuf/types/pluginpb"
	for declared, want := range map[string]string{
		"":                  "cart/gen/shop/v1;shopv1",
		"./;pb":             "cart/gen/shop/v1;shopv1",
		"cart/../outside":   "cart/gen/shop/v1;shopv1",
		"example.com/other": "cart/gen/shop/v1;shopv1",
		"cart/api;pb":       "cart/api;pb",
		ofDependency:        ofDependency,
		"cart":              "",
	} {
		file := parse(t, `file {name: "a.proto" package: "shop.v1" options {go_package: "`+declared+`"}}`)[0]
		got, isGenerated, err := project.packageOf(file)
		if got != want || isGenerated != strings.HasPrefix(want, "cart/") || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v, %v", declared, got, isGenerated, err)
		}
	}
}

func TestImportsForOptionsGetNoCode(t *testing.T) {
	kept := withoutUnusedImports(parse(t, `
		file {name: "stead/options.proto"}
		file {name: "google/api/httpbody.proto" package: "google.api" message_type {name: "HttpBody"}}
		file {
			name: "a.proto" dependency: ["stead/options.proto", "google/api/httpbody.proto"] public_dependency: 1
			message_type {nested_type {field {type_name: ".google.api.HttpBody"}}}
		}`), isWanted)
	if len(kept) != 2 || len(kept[1].Dependency) != 1 || !slices.Equal(kept[1].PublicDependency, []int32{0}) {
		t.Errorf("kept %v", kept)
	}
}

func TestOnlyGeneratedFilesAreReplacedOrDeleted(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"gen/stale.pb.go": "\ufeff" + header + "\r\n",
		"gen/mine.pb.go":  "package gen",
		"other/go.mod":    "module other",
		"other/a.pb.go":   header,
	} {
		if err := write(name, text); err != nil {
			t.Fatal(err)
		}
	}
	if err := replaceGenerated(map[string]string{"gen/new.pb.go": "package gen"}); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"gen/stale.pb.go", "gen/mine.pb.go", "gen/new.pb.go", "other/a.pb.go"} {
		if _, err := os.Stat(name); os.IsNotExist(err) != (name == "gen/stale.pb.go") {
			t.Errorf("%s: %v", name, err)
		}
	}
	err := replaceGenerated(map[string]string{"gen/mine.pb.go": ""})
	if err == nil || !strings.Contains(err.Error(), "was not written by Stead") {
		t.Errorf("got %v", err)
	}
}
