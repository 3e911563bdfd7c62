package lazy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// An invalid expression would panic only at its first use, and no linter knows Regexp.
func TestAllLiteralExpressionsCompile(t *testing.T) {
	count := 0
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.Contains(path, "testdata") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if expr, ok := literalExpression(node); ok {
				count++
				if _, err := regexp.Compile(expr); err != nil {
					t.Errorf("%s: %v", path, err)
				}
			}
		}
		return nil
	})
	if err != nil || count == 0 {
		t.Fatalf("found %d expressions: %v", count, err)
	}
}

// literalExpression returns the argument of a call of Regexp, if it is one literal.
func literalExpression(node ast.Node) (expr string, ok bool) {
	call, ok := node.(*ast.CallExpr)
	if !ok || types.ExprString(call.Fun) != "lazy.Regexp" {
		return "", false
	}
	literal, ok := call.Args[0].(*ast.BasicLit)
	if !ok {
		return "", false
	}
	expr, err := strconv.Unquote(literal.Value)
	return expr, err == nil
}
