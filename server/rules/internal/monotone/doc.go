// Package monotone decides whether an alert can be evaluated while some series are missing. That depends only on the
// parsed expression.
//
// [Holds] is conservative: it rejects everything that it does not know. It assumes that each series is either complete or absent.
package monotone
