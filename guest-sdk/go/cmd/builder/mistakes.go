package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strings"
)

// warnOfMistakes reads the project's own packages for code that compiles, fails nothing, and has no effect on a host.
func warnOfMistakes() error {
	const ownFiles = `{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{end}}`
	printed, err := goForWasm("list", "-deps", "-f", ownFiles, ".")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(printed)) {
		for _, mistake := range findMistakes(strings.TrimSuffix(line, "\n"), nil) {
			fmt.Fprintln(os.Stderr, "warning:", mistake)
		}
	}
	return nil
}

// findMistakes reads the named file if the source is nil. It goes by names, because to check types would take seconds.
func findMistakes(name string, source any) (mistakes []string) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, source, parser.SkipObjectResolution)
	if err != nil {
		// The compiler reports it.
		return nil
	}
	for node := range ast.Preorder(file) {
		if mistake := mistakeOf(node); mistake != "" {
			mistakes = append(mistakes, fmt.Sprintf("%s: %s", positions.Position(node.Pos()), mistake))
		}
	}
	return mistakes
}

func mistakeOf(node ast.Node) string {
	switch name := calledName(node); name {
	case "os.Getenv", "os.LookupEnv", "os.Environ", "os.ExpandEnv":
		return name + " finds nothing, because a module has no environment; use ctx.Setting or ctx.Secret"
	case "time.AfterFunc":
		return name + " may never fire after its handler has returned; use ctx.SetTimer, or context.WithTimeout"
	}
	if statement, dropsResult := node.(*ast.ExprStmt); dropsResult {
		switch name := calledName(statement.X); {
		case name == "stead.Reject" || name == "stead.ReplyWith":
			return name + " has no effect unless the handler returns its result"
		case strings.HasSuffix(name, ".With"):
			return "the result of With is dropped; to send a call, pass it to ctx.Effect"
		}
	}
	return ""
}

// calledName returns "x.F" for x.F(), and ".F" if x is no plain name.
func calledName(node ast.Node) string {
	call, isCall := node.(*ast.CallExpr)
	if !isCall {
		return ""
	}
	selector, isSelector := call.Fun.(*ast.SelectorExpr)
	if !isSelector {
		return ""
	}
	if owner, isName := selector.X.(*ast.Ident); isName {
		return owner.Name + "." + selector.Sel.Name
	}
	return "." + selector.Sel.Name
}
