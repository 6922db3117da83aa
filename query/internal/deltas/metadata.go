package deltas

import (
	"context"
	"strings"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// Declaration is a set of flags for the senders that the metadata of a metric has recorded.
type Declaration uint8

const (
	// Undeclared metrics have no metadata, or only untyped senders.
	Undeclared Declaration = 0
	// DeclaredDeltas means that a sender has reported delta temporality.
	DeclaredDeltas Declaration = 1
	// DeclaredCumulative means that a sender has reported something else.
	DeclaredCumulative Declaration = 2
	// Unrecorded means that an earlier release has stored the type unknown, for deltas or for an untyped metric.
	Unrecorded Declaration = 4
)

// MayHaveDeltas reports whether the metadata suggests that some series of the metric have deltas.
func (d Declaration) MayHaveDeltas() bool { return d&(DeclaredDeltas|Unrecorded) != 0 }

// onlyDeltas reports whether all known senders of the metric send deltas.
func (d Declaration) onlyDeltas() bool { return d&^Unrecorded == DeclaredDeltas }

// Declared returns the declaration of a metric and of its family.
func Declared(r model.Reader, metric string) Declaration {
	s := sendersOf(r, metric)
	if family, found := strings.CutSuffix(metric, "_total"); found && s.kind == "" {
		// OpenMetrics and remote write 2.0 describe a counter without its suffix.
		if kind := sendersOf(r, family).kind; kind == string(commonmodel.MetricTypeCounter) {
			s.kind = kind
		}
	}
	if family, found := temporality.HistogramFamily(metric); found {
		switch parent := sendersOf(r, family); {
		case s != senders{}:
			s.deltas = s.deltas || parent.deltas
		case parent.unrecorded: // The series of an untyped metric have no suffixes.
			return DeclaredDeltas | Unrecorded
		default:
			s = parent
		}
	}
	return s.declaration()
}

// senders is what the entries that package temporality describes record about one name.
type senders struct {
	kind                        string // the type, unless it is unknown
	deltas, untyped, unrecorded bool
}

// metadataContext replaces the context of the query, which would add a scope check and require a quorum. With it, a lookup
// reads the node's own copy from memory, which fails only if reading samples fails too. It is unrestricted, because a query
// can read the series of several teams and tenants.
var metadataContext = scope.Unrestricted(context.Background())

func sendersOf(r model.Reader, name string) (s senders) {
	if name == "" {
		return s
	}
	entries, err := r.Metadata(metadataContext, temporality.DeltaKey(name))
	if err != nil {
		return s
	}
	for _, md := range entries {
		switch {
		case temporality.IsDeltaKey(md.Metric):
			s.deltas = true
		case temporality.IsUntypedKey(md.Metric):
			s.untyped = true
		case md.Type == temporality.UnknownType:
			s.unrecorded = true
		case s.kind == "": // The shared entry is the first.
			s.kind = md.Type
		}
	}
	s.unrecorded = s.unrecorded && !s.untyped
	return s
}

func (s senders) declaration() (d Declaration) {
	if s.deltas {
		d |= DeclaredDeltas
	}
	// An untyped sender can forward deltas, so it matters only as a second kind of sender.
	if s.kind != "" || s.untyped && s.deltas {
		d |= DeclaredCumulative
	}
	if s.unrecorded {
		d |= Unrecorded
	}
	return d
}

// Lookup is Declared with a cache for the previous metric. The zero value is ready for use.
type Lookup struct {
	metric   string
	declared Declaration
}

// Metric returns the metric of the previous call of Declared.
func (l *Lookup) Metric() string { return l.metric }

// Declared is like the function of that name.
func (l *Lookup) Declared(r model.Reader, metric string) Declaration {
	if metric != l.metric {
		l.metric = metric
		l.declared = Declared(r, metric)
	}
	return l.declared
}
