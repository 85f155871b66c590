package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// header marks the files that a build may replace or delete. `stead dev` ignores their changes.
const header = "// Generated from the folder proto by `stead build`. Changes are lost."

// replaceGenerated writes the files that differ, and deletes those whose .proto files are gone.
func replaceGenerated(files map[string]string) error {
	for name, code := range files {
		if err := write(name, header+"\n\n"+code); err != nil {
			return err
		}
	}
	return filepath.WalkDir(".", func(name string, entry fs.DirEntry, unreadable error) error {
		if unreadable != nil || entry.IsDir() && isForeign(name) {
			return fs.SkipDir
		}
		if _, isCurrent := files[name]; isCurrent || !strings.HasSuffix(name, ".pb.go") {
			return nil
		}
		if !strings.HasPrefix(read(name), header) {
			return nil
		}
		return os.Remove(name)
	})
}

func write(name, code string) error {
	old := read(name)
	if old == strings.ReplaceAll(code, "\r\n", "\n") {
		return nil
	}
	if old != "" && !strings.HasPrefix(old, header) {
		return fmt.Errorf("%s was not written by Stead, which generates this file; delete it, or choose another go_package", name)
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o777); err != nil {
		return err
	}
	return os.WriteFile(name, []byte(code), 0o666)
}

// read returns a file's text without what git or an editor may have added. It is empty for a missing file.
func read(name string) string {
	text, _ := os.ReadFile(name)
	return strings.ReplaceAll(strings.TrimPrefix(string(text), "\ufeff"), "\r\n", "\n")
}

// isForeign reports whether a folder has no packages of this module.
func isForeign(dir string) bool {
	if dir == "." {
		return false
	}
	if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
		return true
	}
	name := filepath.Base(dir)
	return name[0] == '.' || name[0] == '_' || name == "vendor" || name == "testdata" || name == "node_modules"
}
