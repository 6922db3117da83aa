// Package monotone decides how missing data affects an alert. Its functions depend only on the parsed expression.
//
// [Holds] decides whether an alert can be evaluated while some series are missing. It is conservative: it rejects
// everything that it does not know. It assumes that each series is either complete or absent.
//
// [FiresOnGap] estimates whether a gap in the samples can cause an alert.
package monotone
