package ruler

import (
	"log/slog"

	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/storedgroup"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
)

// Request has the dependencies of one HTTP request.
type Request struct {
	Client document.Client
	Groups Collection
	// FindListed returns a group that /api/v1/rules lists to the client, or nil. It ignores the stored groups of the client, and
	// also those of other teams and tenants unless otherOwners is set.
	FindListed func(namespace, name string, otherOwners bool) (*ListedGroup, error)

	// Outbox has the state and the queues of webhooks.
	Outbox model.RecordStore
	// WebhookPolicy has the destinations that webhooks may have. Audit receives the attempts to set another.
	WebhookPolicy *webhook.Policy
	Audit         *slog.Logger
	// Alertmanagers returns the URLs of the active Alertmanagers. If it is nil, no warning reports that there are none.
	Alertmanagers func() []string
}

// Collection is the stored groups of a client's team and tenant. Only the goroutine of the request calls its methods. A version
// that is passed to Save or Delete must be empty or the current one.
type Collection interface {
	// List returns the groups, sorted by ID.
	List() []*Document
	// Get returns the current version of a group, or document.ErrNotFound.
	Get(id string) (*Document, error)
	// Save validates and stores a group, and returns its new version. sameExpressions means that the change only pauses rules
	// or edits their other fields.
	Save(id, version string, text []byte, sameExpressions bool) (string, error)
	// Delete moves a group to the history.
	Delete(id, version string) error

	// Versions returns the earlier versions of a group or, if id is empty, the last version of each deleted group.
	Versions(id string) ([]versioned.Entry, error)
	// ReadVersion returns an earlier version of a group.
	ReadVersion(id, version string) (*Document, error)

	// Managed returns the groups that the client can manage. They include those of all tenants unless the client has one, and
	// those of all teams if allTeams is set.
	Managed(allTeams bool) []*Document
	// Deleted is Managed for the last versions of deleted groups. The newest is first.
	Deleted(allTeams bool) ([]document.OwnedVersion, error)
}

// Document is a version of a stored group.
type Document struct {
	*document.Record
	// Status is a function because most requests need it for only a few documents.
	Status func() Status
}

// Status is the current state of a document for a client.
type Status struct {
	Scope    string // with which it is evaluated
	ReadOnly bool   // its scope is wider than that of the client
	Error    string // why it is not evaluated
}

func (d *Document) decode() *storedgroup.Group { return storedgroup.Unmarshal(d.ID, d.Text) }
