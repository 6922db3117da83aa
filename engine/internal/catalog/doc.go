// Package catalog reads what an object store contains, and derives from it the points in time that can
// be restored (timeline.go, plan.go, partial.go) and the objects that are no longer needed (garbage.go).
// stored.go describes the objects that a state needs, for audits and restores.
//
// The package only reads from the store. It treats the contents as untrusted: an object that is corrupt
// or refers to a missing one is reported in Catalog.Problems and is not used. All times are Unix
// milliseconds. A Catalog is not modified after Load returns.
package catalog
