package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"

	"stead/internal/abi"
)

// listedPackage is the output of `go list`.
type listedPackage struct {
	Name    string
	Dir     string
	GoFiles []string
	Deps    []string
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
	imports = append(imports, "stead")
	if slices.Contains(root.Deps, "net/http") {
		// It sets http.DefaultTransport.
		imports = append(imports, "stead/steadhttp")
	}
	overlay, err := writeOverlay(filepath.Dir(out), root.Dir, imports)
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
	printed, err := goForWasm(slices.Concat([]string{"list", "-json=Name,Dir,GoFiles,Deps"}, flags, []string{importPath})...)
	if err != nil {
		return listed, err
	}
	err = json.Unmarshal(printed, &listed)
	return listed, err
}

// writeOverlay adds a file with imports to the main package, for this build only. It returns the value of -overlay.
func writeOverlay(workDir, mainDir string, imports []string) (string, error) {
	code := []byte("package main\n")
	for _, importPath := range imports {
		code = fmt.Appendf(code, "import _ %q\n", importPath)
	}
	source := filepath.Join(workDir, "imports.overlay")
	if err := os.WriteFile(source, code, 0o666); err != nil {
		return "", err
	}
	replaced := map[string]string{filepath.Join(mainDir, "stead_build_imports.go"): source}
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
