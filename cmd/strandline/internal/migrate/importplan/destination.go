package importplan

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/remotedata"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// oldestPrecision is the precision of Destination.Oldest, in milliseconds.
	oldestPrecision = int64(time.Hour / time.Millisecond)
	// maxListedSeries limits the response to a search for the counterparts of one series.
	maxListedSeries = 100
	// defaultReplicaLabel is assumed if the settings of the destination cannot be read.
	defaultReplicaLabel = "__replica__"
)

// ErrUnreadable means that the destination rejects reads, as it does for credentials that can only write.
var ErrUnreadable = errors.New("the destination cannot be read")

// Destination reads from the server that receives an import.
type Destination struct {
	// Rules are the server's write-relabel-configs, if they are known.
	Rules []*relabel.Config
	// ScopeLabels are added by the server to the written series that lack them.
	ScopeLabels labels.Labels
	// IgnoredLabels are not compared when the counterparts of a series are searched.
	IgnoredLabels []string

	isReceiver     bool // see NewReceiver
	searched       span // for series and label values
	client         *client.Client
	external       map[string]string
	replicaLabel   string
	renamesReplica bool // see RenamesOperatorReplica
	oldest         int64
	empty          bool
}

// OpenDestination reads the settings of a server and finds its oldest sample. It must be called before the import sends anything.
// The error wraps ErrUnreadable unless the server is unreachable or has failed temporarily.
func OpenDestination(ctx context.Context, c *client.Client) (*Destination, error) {
	d := &Destination{client: c, searched: allTime()}
	err := d.findOldest(ctx)
	if err == nil {
		err = d.readSettings(ctx)
	}
	if err == nil {
		d.renamesReplica, err = RenamesOperatorReplica(ctx, c, d.replicaLabel)
	}
	switch {
	case err == nil:
		return d, nil
	case c.Responded() && !client.IsTemporary(err) && ctx.Err() == nil:
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return nil, err
}

// NewReceiver returns the Destination for any server with a Prometheus query API. It cannot be used to find overlaps.
// Only the series of the last week are searched, because some servers limit the time range of a request.
func NewReceiver(c *client.Client) *Destination {
	now := time.Now()
	return &Destination{client: c, isReceiver: true, searched: span{now.AddDate(0, 0, -7).UnixMilli(), now.UnixMilli()}}
}

// ReplicaLabel returns the replica-label of a server, or the default if its settings cannot be read.
func ReplicaLabel(ctx context.Context, c *client.Client) (string, error) {
	d := Destination{client: c}
	err := d.readSettings(ctx)
	return d.replicaLabel, err
}

// RenamesOperatorReplica reports whether a Strandline server stores model.OperatorReplicaLabel as its replicaLabel.
// It does unless it has series with the Operator's label.
func RenamesOperatorReplica(ctx context.Context, c *client.Client, replicaLabel string) (bool, error) {
	if replicaLabel == "" || replicaLabel == model.OperatorReplicaLabel {
		return false, nil
	}

	d := Destination{client: c}
	var values []string
	err := d.getData(ctx, "/api/v1/label/"+model.OperatorReplicaLabel+"/values", url.Values{"limit": {"1"}}, &values)
	return err == nil && len(values) == 0, err
}

// Oldest returns a time, in Unix milliseconds, before which the server had no samples when it was opened.
// ok is false if it had none at all.
func (d *Destination) Oldest() (t int64, ok bool) { return d.oldest, !d.empty }

func (d *Destination) readSettings(ctx context.Context) error {
	var status struct{ YAML string }
	err := d.getData(ctx, "/api/v1/status/config", nil, &status)
	if client.StatusOf(err) != 0 && !client.IsTemporary(err) { // for example, for a scoped token
		d.replicaLabel = defaultReplicaLabel
		return nil
	} else if err != nil {
		return err
	}
	var settings struct {
		ReplicaLabel string `yaml:"replica-label"`
	}
	if err := yaml.Unmarshal([]byte(status.YAML), &settings); err != nil {
		return fmt.Errorf("invalid settings in /api/v1/status/config: %w", err)
	}
	d.replicaLabel = settings.ReplicaLabel
	d.external = remotedata.ExternalLabels(status.YAML)
	return nil
}

func (d *Destination) findOldest(ctx context.Context) error {
	now := time.Now().UnixMilli()
	found, err := d.hasSamples(ctx, allTime())
	if err != nil || !found {
		d.oldest = now
		d.empty = true
		return err
	}
	if found, err = d.hasSamples(ctx, span{math.MinInt64, -1}); err != nil || found {
		d.oldest = math.MinInt64
		return err
	}
	for end := now; end-d.oldest > oldestPrecision; {
		middle := d.oldest + (end-d.oldest)/2
		if found, err = d.hasSamples(ctx, span{d.oldest, middle}); err != nil {
			return err
		}
		if found {
			end = middle
		} else {
			d.oldest = middle + 1
		}
	}
	return nil
}

// hasSamples reports whether the server may have samples in a time range.
func (d *Destination) hasSamples(ctx context.Context, within span) (bool, error) {
	form := rangeForm(within)
	form.Set("limit", "1")
	var names []string
	err := d.getData(ctx, "/api/v1/labels", form, &names)
	return len(names) > 0, err
}

// series returns some of the series that match a selector.
func (d *Destination) series(ctx context.Context, selector string) (list []labels.Labels, err error) {
	form := rangeForm(d.searched)
	form.Set("match[]", selector)
	form.Set("limit", strconv.Itoa(maxListedSeries))
	err = d.getData(ctx, "/api/v1/series", form, &list)
	return list, err
}

// LabelValues returns the values of a label in the series that match a selector. The label name must be safe in a URL path.
func (d *Destination) LabelValues(ctx context.Context, selector, name string) (values []string, err error) {
	form := rangeForm(d.searched)
	form.Set("match[]", selector)
	err = d.getData(ctx, "/api/v1/label/"+name+"/values", form, &values)
	return values, err
}

// export passes the samples of the series that match any selector to visit. After a retry, it repeats some of them.
// The server counts the export as a use of these metrics.
func (d *Destination) export(ctx context.Context, selectors []string, within span, visit func(*model.Batch)) error {
	form := rangeForm(within)
	form["match[]"] = selectors
	return d.request(ctx, http.MethodPost, "/api/v1/export", form, func(body io.Reader) error {
		return ingest.ParseJSONLinesLimit(body, math.MaxInt32, func(b *model.Batch) error {
			visit(b)
			return nil
		})
	})
}

// storedKey returns the key under which the server returns a series after it has received it, or nil if it drops the series.
func (d *Destination) storedKey(key []byte) []byte {
	key = d.withScopeLabels(relabelKey(d.withScopeLabels(key), d.Rules))
	if d.renamesReplica && model.HasOperatorReplica(key) {
		key = model.AppendKeyWithout(nil, key, model.OperatorReplicaLabel)
	}
	if d.replicaLabel != "" && model.KeyHas(key, d.replicaLabel) {
		return model.AppendKeyWithout(nil, key, d.replicaLabel)
	}
	return key
}

func (d *Destination) withScopeLabels(key []byte) []byte {
	if d.ScopeLabels.IsEmpty() || len(key) == 0 {
		return key
	}
	return model.AppendKey(nil, withDefaults(model.KeyLabels(key), d.ScopeLabels))
}

// withDefaults adds the labels of defaults whose names ls lacks.
func withDefaults(ls, defaults labels.Labels) labels.Labels {
	all := labels.NewBuilder(defaults)
	ls.Range(func(l labels.Label) { all.Set(l.Name, l.Value) })
	return all.Labels()
}

func rangeForm(within span) url.Values {
	seconds := func(t int64) string { return strconv.FormatFloat(float64(t)/1000, 'f', 3, 64) }
	form := url.Values{}
	if within.from != math.MinInt64 {
		form.Set("start", seconds(within.from))
	}
	if within.to != math.MaxInt64 {
		form.Set("end", seconds(within.to))
	}
	return form
}

// getData sends a GET request and decodes the data field of the response.
func (d *Destination) getData(ctx context.Context, path string, form url.Values, data any) error {
	return d.request(ctx, http.MethodGet, path, form, func(body io.Reader) error {
		return json.NewDecoder(body).Decode(&struct{ Data any }{data})
	})
}

// request calls read with the body of a successful response, and retries temporary failures.
func (d *Destination) request(ctx context.Context, method, path string, form url.Values, read func(io.Reader) error) error {
	return d.client.Policy().Run(ctx, func() error {
		return d.client.Read(ctx, client.Request{Method: method, Path: path, Form: form}, func(res *http.Response) error {
			if err := read(res.Body); err != nil {
				return fmt.Errorf("invalid response from %s: %w", path, err)
			}
			return nil
		})
	})
}
