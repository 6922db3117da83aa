package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

const (
	severalFields = "several fields are assigned in one statement; assign one per line"
	stateInHeader = "state is changed in an if header; move the statement before the if"
)

// minTargets is the size of the smallest assignment that is reported. A pair, such as the bounds of a range, is readable.
const minTargets = 3

type finding struct {
	position token.Pos
	problem  string
}

// findDense returns the dense statements in a node.
func findDense(root ast.Node) (findings []finding) {
	for node := range ast.Preorder(root) {
		switch n := node.(type) {
		case *ast.AssignStmt:
			if assignsSeveralFields(n) {
				findings = append(findings, finding{n.Pos(), severalFields})
			}
		case *ast.IfStmt:
			if changesState(n.Init) {
				findings = append(findings, finding{n.Init.Pos(), stateInHeader})
			}
		}
	}
	return findings
}

func assignsSeveralFields(s *ast.AssignStmt) bool {
	return len(s.Rhs) >= minTargets && slices.ContainsFunc(s.Lhs, isField) && !isSwap(s)
}

// isSwap reports whether an assignment only permutes its targets.
func isSwap(s *ast.AssignStmt) bool {
	return slices.Equal(sortedTexts(s.Lhs), sortedTexts(s.Rhs))
}

func sortedTexts(list []ast.Expr) (texts []string) {
	for _, e := range list {
		texts = append(texts, types.ExprString(e))
	}
	slices.Sort(texts)
	return texts
}

// changesState reports whether the statement in an if header, which may be nil, updates a variable or sets a field.
func changesState(init ast.Stmt) bool {
	switch s := init.(type) {
	case *ast.IncDecStmt:
		return true
	case *ast.AssignStmt:
		if s.Tok != token.ASSIGN && s.Tok != token.DEFINE { // such as +=
			return true
		}
		_, isCall := s.Rhs[0].(*ast.CallExpr)
		storesResults := isCall && len(s.Rhs) == 1
		return slices.ContainsFunc(s.Lhs, isField) && !storesResults
	}
	return false
}

// isField reports whether a target is a field, or an element or the target of one.
func isField(target ast.Expr) bool {
	switch e := target.(type) {
	case *ast.SelectorExpr:
		return true
	case *ast.IndexExpr:
		return isField(e.X)
	case *ast.StarExpr:
		return isField(e.X)
	case *ast.ParenExpr:
		return isField(e.X)
	}
	return false
}
