// Package document stores the documents from which rule groups are generated, such as stored groups and SLOs, together with
// their earlier versions. server/rules/FORMAT.md describes the records.
//
// A document is a text with a [Name] and an owner. The package does not interpret the text. A [Store] converts between the
// records of the metadata store and [Record] values, changes them, and reads their history. [ClientOf] determines the team and
// the tenant for which a request acts, and [CheckQuota] limits what they can store. The caller decides which documents a
// request can see, and passes that decision as a function.
//
// The package has no state except for the metadata store, so it is safe for concurrent use. A Record is immutable.
package document
