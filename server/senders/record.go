package senders

import (
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model/recordtable"
)

const (
	keyPrefix = "rules/senders/"
	// reportTime is how long a silent sender is reported.
	reportTime = 24 * time.Hour
)

var table = recordtable.JSON[record](keyPrefix)

type row = recordtable.Row[record]

// record describes a sender. See DESIGN.md for the format.
type record struct {
	client
	Labels labels.Labels `json:"labels"`
	Since  time.Time     `json:"since"`

	// Witnesses are the IDs of some targets, whose samples show every node that the sender is writing.
	Witnesses []uint64      `json:"witnesses"`
	Interval  time.Duration `json:"interval"` // the shortest of the witnesses
	// RenewedAt is when a node has received a write that the stored samples did not show.
	RenewedAt time.Time `json:"renewed"`

	Silence *silence `json:"silence,omitempty"`
}

// silence is set while a sender is reported.
type silence struct {
	Since      time.Time `json:"since"`
	ReportedAt time.Time `json:"reported"`
	Targets    int       `json:"targets"`
}

// isReported also applies reportTime, because no node may have been able to delete the record.
func (r *record) isReported(now time.Time) bool {
	return r.Silence != nil && now.Sub(r.Silence.ReportedAt) < reportTime
}

// keyOf uses a cryptographic hash, so that no client can produce the key of another.
func keyOf(c client, ls labels.Labels) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %s", c.Team, c.Credential, c.Scope, ls))
	return fmt.Sprintf("%s%x", keyPrefix, sum[:12])
}
