// Package scope restricts a client to a subset of the series.
//
// A Scope is an intersection of unions of series selectors: a credential contributes one union, and each
// parameter or header that narrows a request contributes another. It is immutable and safe for concurrent
// use. A nil *Scope is unrestricted, and supports all methods.
//
// The scope of a request travels in its context. See With, Inherit and Of. Reads enforce it by replacing each
// selector with the result of Scope.Restrict; see query.Scoped. They fail with ErrMissing if the context has no
// scope, so work that has no client must call Unrestricted. server/DESIGN.md lists where reads get their scope.
//
// This package is not meant for embedders.
package scope
