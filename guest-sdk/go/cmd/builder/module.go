package main

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path"
	"regexp"
	"strings"

	"google.golang.org/protobuf/types/descriptorpb"
)

var versionName = regexp.MustCompile(`^v\d`)

// module is the project's go.mod.
type module struct {
	Module  struct{ Path string }
	Require []struct{ Path string }
}

func readModule() (module, error) {
	var project module
	printed, err := goCommand(nil, "mod", "edit", "-json").Output()
	if err != nil {
		return project, err
	}
	err = json.Unmarshal(printed, &project)
	return project, err
}

func (m module) importPath(dir string) string {
	return path.Join(m.Module.Path, dir)
}

// packageOf returns the go_package that a file gets, and whether the project generates its code.
//
// The option is often absent or names another repository, because .proto files are shared with other languages.
func (m module) packageOf(file *descriptorpb.FileDescriptorProto) (goPackage string, isGenerated bool, err error) {
	declared := file.GetOptions().GetGoPackage()
	importPath, _, _ := strings.Cut(declared, ";")
	if strings.HasPrefix(file.GetName(), "google/protobuf/") || m.dependsOn(importPath) {
		return declared, false, nil
	}
	if path.Clean(importPath) == m.Module.Path {
		return "", false, fmt.Errorf("%s: go_package names the main package; remove the option, or write %q",
			file.GetName(), m.importPath("api"))
	}
	if isBelow(path.Clean(importPath), m.Module.Path) {
		return declared, true, nil
	}
	dir := path.Join("gen", strings.ReplaceAll(file.GetPackage(), ".", "/"))
	if name := path.Base(dir); versionName.MatchString(name) {
		return m.importPath(dir) + ";" + path.Base(path.Dir(dir)) + name, true, nil
	}
	return m.importPath(dir), true, nil
}

// dependsOn reports whether a required module has the package. A second copy of its types would panic at the start.
func (m module) dependsOn(importPath string) bool {
	for _, required := range m.Require {
		isParent := isBelow(m.Module.Path, required.Path) && isBelow(importPath, m.Module.Path)
		if isBelow(importPath, required.Path) && !isParent {
			return exec.Command("go", "list", "-find", importPath).Run() == nil
		}
	}
	return false
}

func isBelow(importPath, parent string) bool {
	return importPath == parent || strings.HasPrefix(importPath, parent+"/")
}
