// Package ruler serves Mimir's ruler API, and the additions that the web UI uses: the versions of stored groups as JSON.
//
// For each HTTP request, the caller of [Routes] provides a [Request] with the [Collection] of the groups that the client can
// access. The collection enforces visibility, ownership and quotas. This package resolves paths (path.go), merges a saved group
// with its previous version (change.go), warns about lost notifications (warnings.go), and encodes the responses (read.go),
// which never contain the URL or the secret of a webhook. It also serves the groups that are evaluated but not stored, as
// read-only groups (listed.go).
//
// The package keeps no state between requests, so its handlers are safe for concurrent use. It writes only through the
// Collection, and neither modifies nor retains a [Document].
package ruler
