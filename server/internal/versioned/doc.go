// Package versioned stores text documents, such as dashboards and rule groups, as metadata records with a
// bounded history. A document's version is the revision of its record, and its value is the gzip-compressed text.
//
// The package has no state of its own. It is safe for concurrent use, because each change is guarded by a revision.
package versioned
