// Package monotone decides whether an alert can be evaluated while some series are missing.
//
// [Holds] is a pure function of the parsed expression. It is conservative: it rejects everything that it does not
// know. It assumes that each series is either complete or absent.
package monotone
