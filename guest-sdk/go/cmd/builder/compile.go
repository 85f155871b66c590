package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"stead/internal/abi"
)

// listedPackage is the output of `go list`.
type listedPackage struct {
	Name    string
	Dir     string
	GoFiles []string
}

// compile builds the package in this folder, with further imports.
func compile(out string, imports []string) error {
	root, err := list(".")
	if err != nil {
		return err
	}
	if root.Name != "main" {
		return errors.New("the folder of go.mod has no package main; add one that declares or imports your functions")
	}
	warnOfMain(root.GoFiles)
	if err := warnOfMistakes(); err != nil {
		return err
	}
	files, err := importFiles(root.Dir, append(imports, "stead"))
	if err != nil {
		return err
	}
	overlay, err := writeOverlay(filepath.Dir(out), files)
	if err != nil {
		return err
	}
	// Equal source gives an equal module, wherever it is built. A panic names its lines also without symbols.
	_, err = goForWasm("build", "-buildmode=c-shared", "-trimpath", "-buildvcs=false",
		"-ldflags=-s", "-overlay", overlay, "-o", out, ".")
	if err != nil {
		return err
	}
	builder, err := list("stead/cmd/builder", "-find")
	if err != nil {
		return err
	}
	fmt.Println(abi.SDK, builder.Dir)
	return nil
}

func goForWasm(arguments ...string) ([]byte, error) {
	command := goCommand(nil, arguments...)
	command.Env = append(os.Environ(), "GOOS=wasip1", "GOARCH=wasm", "CGO_ENABLED=0")
	return command.Output()
}

func list(importPath string, flags ...string) (listedPackage, error) {
	var listed listedPackage
	printed, err := goForWasm(slices.Concat([]string{"list", "-json=Name,Dir,GoFiles"}, flags, []string{importPath})...)
	if err != nil {
		return listed, err
	}
	err = json.Unmarshal(printed, &listed)
	return listed, err
}

// importFiles returns the code that this build adds to the project's packages, by their folders.
func importFiles(mainDir string, imports []string) (map[string]string, error) {
	const usersOfHTTP = `{{if and .Module .Module.Main (ne .Module.Path "stead")}}` +
		`{{range .Deps}}{{if eq . "net/http"}}{{$.Name}} {{$.Dir}}{{end}}{{end}}{{end}}`
	printed, err := goForWasm("list", "-deps", "-f", usersOfHTTP, ".")
	if err != nil {
		return nil, err
	}
	files := map[string]string{mainDir: "package main\n"}
	for line := range strings.Lines(string(printed)) {
		name, dir, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		// steadhttp must set up http.DefaultTransport before this package can wrap it.
		files[dir] = fmt.Sprintf("package %s\nimport _ %q\n", name, "stead/steadhttp")
	}
	for _, importPath := range imports {
		files[mainDir] += fmt.Sprintf("import _ %q\n", importPath)
	}
	return files, nil
}

// writeOverlay adds a file to each folder, for this build only. It returns the value of -overlay.
func writeOverlay(workDir string, files map[string]string) (string, error) {
	replaced := map[string]string{}
	for index, dir := range slices.Sorted(maps.Keys(files)) {
		source := filepath.Join(workDir, fmt.Sprintf("imports-%d.overlay", index))
		if err := os.WriteFile(source, []byte(files[dir]), 0o666); err != nil {
			return "", err
		}
		replaced[filepath.Join(dir, "stead_build_imports.go")] = source
	}
	encoded, err := json.Marshal(map[string]any{"Replace": replaced})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(workDir, "overlay.json")
	return overlay, os.WriteFile(overlay, encoded, 0o666)
}

func warnOfMain(files []string) {
	positions := token.NewFileSet()
	for _, name := range files {
		file, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
		if err != nil {
			// The compiler reports it.
			continue
		}
		for _, declaration := range file.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			isMain := ok && function.Recv == nil && function.Name.Name == "main"
			if isMain && function.Body != nil && len(function.Body.List) > 0 {
				fmt.Fprintf(os.Stderr, "warning: %s: Stead never calls main; move its code to `func init()`\n",
					positions.Position(function.Pos()))
			}
		}
	}
}
