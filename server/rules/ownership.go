package rules

import (
	"context"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/document"
)

// This file keeps auth.Owner.Ownership in the records of documents, so that other teams cannot change their results.

// keepOwnership returns the owner for the next version of a document, whose existing rules keep the labels of their
// results. next and previous may be nil.
func (c *Collection) keepOwnership(next *auth.Owner, previous *Document) *auth.Owner {
	if next == nil || previous == nil || previous.Owner == nil {
		return next
	}
	if previous.Kind == groupKind {
		return next.Succeeding(c.request, previous.Owner, ruleNames(previous))
	}
	kept := *next // Generated rules read each other, so one decision applies to all of them.
	kept.Ownership = previous.Owner.Ownership
	return &kept
}

// UpdateOwners stores the results of update, which is auth.Authenticator.UpdatedOwner, for all documents. Such a document
// gets a new version, but keeps its text, its author, its time and its history. It can be called before SetConfigured.
// The error is model.ErrConflict if a document was changed concurrently.
func (c *Catalog) UpdateOwners(ctx context.Context, update func(*auth.Owner) *auth.Owner) error {
	cached := func(key string) *document.Record {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.recordLocked(key)
	}
	return c.store().UpdateOwners(ctx, cached, update)
}
