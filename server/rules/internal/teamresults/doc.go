// Package teamresults determines how rules read the series that the rules of teams record. Such a series has auth.TeamLabel
// unless its team owns it.
//
// With that label, a result would not match its own inputs in a later rule, such as load / instance:cpus, and would be counted
// twice if another team records the same series. A team's rules therefore read the metrics that the team records without the
// label, and prefer its own results. [Selectors.Rewrite] replaces the selector m with:
//
//	(label_replace(m{strandline_team="shop"}, "strandline_team", "", "", "") or m{strandline_team!="shop"})
//
// Rules without a scope ignore the series that have the label. [Metrics] finds the selectors that this affects, and
// [HiddenInputWarnings] reports whether a rule lacks input as a result.
//
// The inputs are expressions and the names of recorded metrics, and the outputs are expressions and warnings. The package
// queries only through a function of its caller. Selectors are immutable, and Metrics is safe for concurrent use.
package teamresults
