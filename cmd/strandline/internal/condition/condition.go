package condition

import (
	"slices"
	"strings"
	"time"
)

// Condition is a kind of problem that the server reports. Only Declare creates one.
type Condition struct{ spec Spec }

// Spec describes a Condition. Name, Severity, Summary and Remedy are required.
type Spec struct {
	Name     string // also the name of its alert; it begins with "Strandline"
	Severity Severity
	// Summary is a template for the alert. It prefers the node label, because all nodes that listen on 0.0.0.0 have the
	// same instance label.
	Summary string
	Remedy  string
	Wait    time.Duration // how long it must hold before the alert fires
	Scope   Scope

	// Expr is the expression of an alert that reads other metrics. It must cover every Problem of the condition that
	// needs a person. If it is empty, the alert fires on the Problems themselves.
	Expr  string
	Group Group
	// Unless is the right side of an "unless" that omits the causes with their own alert. It requires an empty Expr.
	Unless string

	// PrimaryOnly means that a standby does not evaluate the alert. TestOnlyIdleWorkIsPrimaryOnly requires a reason.
	PrimaryOnly bool
	// StandbyExpr replaces Expr on a standby, where each node has only its own metrics.
	StandbyExpr string
}

// Severity is the value of the severity label.
type Severity string

// The severities.
const (
	Critical Severity = "critical" // data or alerts are being lost, or soon will be
	Warning  Severity = "warning"  // a person must act, but not immediately
	Notice   Severity = "notice"   // it can be intended, so it has no alert
)

// Scope determines who sends the same alert, which Alertmanager then deduplicates. An Expr does its own aggregation.
type Scope int

// The scopes.
const (
	PerNode    Scope = iota // each node has its own alert
	PerCluster              // all nodes send the same alert
	PerPair                 // both sides of a standby pair send the same alert
)

// declared has all conditions. Only Declare changes it, while the program is initialized.
var declared []*Condition

// Declare returns a new Condition. It may be called only to initialize a package-level variable.
func Declare(spec Spec) *Condition {
	c := &Condition{spec: spec}
	declared = append(declared, c)
	return c
}

// all returns the conditions sorted by name.
func all() []*Condition {
	return slices.SortedFunc(slices.Values(declared), func(a, b *Condition) int { return strings.Compare(a.spec.Name, b.spec.Name) })
}

// Name returns the name of the condition and of its alert.
func (c *Condition) Name() string { return c.spec.Name }
