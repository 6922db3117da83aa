package alertmanagersd

import (
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/internal/redact"
)

// alertsPathLabel is the label of a discovered Alertmanager that has the path to which alerts are posted.
const alertsPathLabel = "__alerts_path__"

// Config is the validated alerting section of prometheus.yml. It is immutable.
type Config struct {
	Relabel []*relabel.Config // applied to the alerts for all Alertmanagers
	Entries []*Entry
}

// Entry is one element of alerting.alertmanagers.
type Entry struct {
	Block  string // position in the file, for messages
	Config *config.AlertmanagerConfig
	Client *http.Client
	// Static bypasses the discovery manager, so that the first alerts after a start are not lost.
	Static  []*targetgroup.Group
	Dynamic discovery.Configs
	// Name identifies the results of Dynamic. It depends on Dynamic and not on the position in the file, so that
	// after a reload, an entry never uses its credentials for the addresses of another one.
	Name string
}

// Resolve applies relabel_configs to the static and the discovered targets. The Group is valid even with an
// error, which is about one of the addresses that it omits.
func (e *Entry) Resolve(discovered []*targetgroup.Group) (g alertmanager.Group, err error) {
	g = alertmanager.Group{Client: e.Client, Relabel: e.Config.AlertRelabelConfigs, Discovered: len(e.Dynamic) > 0}
	b := labels.NewBuilder(labels.EmptyLabels())
	endpoint := func(address string) string {
		return (&url.URL{Scheme: b.Get(model.SchemeLabel), Host: address, Path: b.Get(alertsPathLabel)}).String()
	}
	for _, group := range slices.Concat(e.Static, discovered) {
		for _, target := range group.Targets {
			e.setLabels(b, group.Labels, target)
			original := endpoint(redact.Value(b.Get(model.AddressLabel)))
			keep := relabel.ProcessBuilder(b, e.Config.RelabelConfigs...)
			switch address := b.Get(model.AddressLabel); {
			case !keep:
				g.Dropped = append(g.Dropped, original)
			case address == "" || strings.ContainsAny(address, "/@"):
				err = fmt.Errorf("%q is not a valid Alertmanager address; use host:port, with scheme, path_prefix and basic_auth for the other parts of a URL", redact.Value(address))
			default:
				g.URLs = append(g.URLs, endpoint(address))
			}
		}
	}
	slices.Sort(g.URLs) // discovery returns groups in random order
	slices.Sort(g.Dropped)
	return g, err
}

// setLabels sets b to the labels of a target before relabeling. As in Prometheus, the labels of a group can
// override the scheme and the path, and those of a target cannot.
func (e *Entry) setLabels(b *labels.Builder, group, target model.LabelSet) {
	b.Reset(labels.EmptyLabels())
	for name, value := range target {
		b.Set(string(name), string(value))
	}
	b.Set(model.SchemeLabel, e.Config.Scheme)
	b.Set(alertsPathLabel, path.Join("/", e.Config.PathPrefix, "api", string(e.Config.APIVersion), "alerts"))
	for name, value := range group {
		if _, ok := target[name]; !ok {
			b.Set(string(name), string(value))
		}
	}
}
