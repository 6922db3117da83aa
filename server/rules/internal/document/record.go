package document

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/shard/model"
)

// The prefixes of the keys of documents and of their earlier versions.
const (
	Prefix        = "stored/"
	historyPrefix = "stored-versions/"
)

const (
	// MaxSize is the maximum size of a document's text in bytes.
	MaxSize = 256 << 10
	// maxKeySize leaves space for the version in the keys of the history.
	maxKeySize = model.MaxRecordKey - 32
)

// Name identifies a document. All IDs of a kind must have the same number of percent-encoded path segments.
type Name struct {
	Kind, Team string
	Tenant     string // of the request that created it
	ID         string
}

// Key returns the key of the document's record.
func (n Name) Key() string {
	return Prefix + teamPath(n.Kind, n.Team) + n.setID()
}

// teamPath returns the part of a key that all documents of a kind and a team share.
func teamPath(kind, team string) string { return kind + "/" + url.PathEscape(team) + "/" }

// setID returns the ID of the document in the versioned.Set of its team.
func (n Name) setID() string { return url.PathEscape(n.Tenant) + "/" + n.ID }

// Record is a decoded version of a document.
type Record struct {
	Name
	// EffectiveTenant is Tenant, or else the tenant in the scope of Owner. Earlier releases set Tenant only from a header.
	EffectiveTenant string
	Owner           *auth.Owner // nil for the operator
	Webhook         *Webhook    // for all alerts of the document; can be nil
	Version         string
	Saved           int64  // Unix time
	SavedBy         string // empty without authentication
	Text            []byte
	Err             error // why the record cannot be decoded completely
}

// header is the first line of a record's value.
type header struct {
	Owner   *auth.Owner `json:"owner,omitempty"`
	SavedBy string      `json:"savedBy,omitempty"`
	// Webhook is not in the text, because version 0.8.0 rejects an SLO with an unknown field.
	Webhook *Webhook `json:"webhook,omitempty"`
}

// CheckSize rejects a name or a text that is too long. It is cheap, so call it before parsing the text.
func CheckSize(name Name, text []byte) error {
	if excess := len(name.Key()) - maxKeySize; excess > 0 {
		return fmt.Errorf("the name is %d bytes too long", excess)
	}
	if len(text) > MaxSize {
		return ErrTooLarge
	}
	return nil
}

// Encode returns the value of the record for a document that is saved now. The error is ErrTooLarge if it does not fit.
func Encode(owner *auth.Owner, savedBy string, webhook *Webhook, text []byte) ([]byte, error) {
	value, headerSize, err := pack(header{owner, savedBy, webhook}, text, time.Now())
	if len(value) > versioned.MaxPacked || headerSize > MaxSize {
		return nil, ErrTooLarge
	}
	return value, err
}

// pack returns the value of a record, and the uncompressed size of its header.
func pack(h header, text []byte, saved time.Time) (value []byte, headerSize int, _ error) {
	line, err := json.Marshal(h)
	if err != nil {
		return nil, 0, err
	}
	value, err = versioned.PackAt(slices.Concat(line, []byte("\n"), text), saved)
	return value, len(line), err
}

// Decode returns the document in a record. Errors are reported in Record.Err.
func (s Store) Decode(key, version string, value []byte) *Record {
	r := &Record{Version: version, Saved: versioned.SavedAt(value)}
	parts := strings.SplitN(strings.TrimPrefix(key, Prefix), "/", 4)
	if len(parts) < 4 {
		r.Err = errors.New("the key is incomplete")
		return r
	}
	team, teamErr := url.PathUnescape(parts[1])
	tenant, tenantErr := url.PathUnescape(parts[2])
	r.Name = Name{Kind: parts[0], Team: team, Tenant: tenant, ID: parts[3]}

	unpacked, unpackErr := versioned.Unpack(value)
	line, text, _ := bytes.Cut(unpacked, []byte("\n"))
	var h header
	r.Err = errors.Join(teamErr, tenantErr, unpackErr, json.Unmarshal(line, &h))
	r.Owner = h.Owner
	r.SavedBy = h.SavedBy
	r.Webhook = h.Webhook
	r.Text = text

	access, _ := r.Owner.SavedAccess() // An invalid scope suspends the rules of the document, which reports the error.
	r.EffectiveTenant = cmp.Or(tenant, access.Scope.Fixed().Get(s.TenantLabel))
	return r
}

// Lookup returns the current document with a key, or nil.
type Lookup func(key string) *Record

// Twin returns the document with the same ID and effective tenant as r, but another key, or nil. A release that ignores
// the tenant in a credential's scope creates one if it saves the document again.
func (r *Record) Twin(lookup Lookup) *Record {
	if r.EffectiveTenant == "" {
		return nil
	}

	other := r.Name
	other.Tenant = ""
	if r.Tenant == "" {
		other.Tenant = r.EffectiveTenant
	}

	twin := lookup(other.Key())
	if twin == nil || twin.EffectiveTenant != r.EffectiveTenant {
		return nil
	}
	return twin
}

// IsSuperseded reports whether the document has a twin that was saved later.
func (r *Record) IsSuperseded(lookup Lookup) bool {
	twin := r.Twin(lookup)
	if twin == nil {
		return false
	}
	// Versions are decimal numbers.
	return cmp.Or(len(twin.Version)-len(r.Version), strings.Compare(twin.Version, r.Version)) > 0
}
