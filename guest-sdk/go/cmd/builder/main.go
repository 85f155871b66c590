// Builder is run by `stead build` and `stead generate`, in the folder of a project.
//
// It has protoc-gen-go write the project's types. With --out it also compiles the project to a core module, and prints
// the SDK's name and this folder. Stead makes the component from the module and the .wit and .wat files here.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
)

func main() {
	descriptors := flag.String("descriptors", "", "the FileDescriptorSet of the folder proto")
	out := flag.String("out", "", "the core module to write")
	flag.Parse()
	if err := run(*descriptors, *out); err != nil {
		// A tool that has failed has printed its reason.
		var failed *exec.ExitError
		if !errors.As(err, &failed) || !failed.Exited() {
			fmt.Fprintln(os.Stderr, err)
		}
		os.Exit(1)
	}
}

func run(descriptors, out string) error {
	project, err := readModule()
	if err != nil {
		return err
	}
	set, err := os.ReadFile(descriptors)
	if err != nil {
		return err
	}
	files, err := generate(project, set)
	if err != nil {
		return err
	}
	if err := replaceGenerated(files); err != nil {
		return err
	}
	if out == "" {
		return nil
	}
	var imports []string
	if len(files) > 0 {
		imports = append(imports, project.importPath(descriptorsDir))
	}
	return compile(out, imports)
}

// goCommand shows its errors to the user.
func goCommand(input []byte, arguments ...string) *exec.Cmd {
	command := exec.Command("go", arguments...)
	command.Stdin = bytes.NewReader(input)
	command.Stderr = os.Stderr
	return command
}
