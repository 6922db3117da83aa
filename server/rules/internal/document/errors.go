package document

import (
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/versioned"
)

var (
	// ErrNotFound means that no visible document has an ID. Grafana and mimirtool look for the text. 404.
	ErrNotFound = errors.New("group does not exist")
	// ErrChanged means that a document does not have the expected version. 409.
	ErrChanged = errors.New("these rules were changed by someone else after you opened them; reload them and repeat your change")
	// ErrOtherTenant means that a request names a tenant that its scope does not select. 403.
	ErrOtherTenant = errors.New("the parameter tenant can only select existing rules within the scope of the request; to create rules for a tenant, set the X-Scope-OrgID header")
	// ErrTooLarge means that a document does not fit in a record.
	ErrTooLarge = fmt.Errorf("the maximum size is %d KiB, and %d KiB after compression; split the rules into several groups", MaxSize>>10, versioned.MaxPacked>>10)
)

// Invalid marks an error as caused by the rules in a request. 400.
func Invalid(err error) error {
	return &query.Error{Kind: query.BadData, Err: fmt.Errorf("invalid rules: %w", err)}
}
