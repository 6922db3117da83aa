package scraper

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"go.yaml.in/yaml/v2"

	"github.com/strandline-db/strandline/cmd/strandline/internal/redact"
	"github.com/strandline-db/strandline/server/alertmanager"
)

// alertsPathLabel is the label of a discovered Alertmanager that has the path to which alerts are posted.
const alertsPathLabel = "__alerts_path__"

// alerting is the validated alerting section of a file.
type alerting struct {
	relabel []*relabel.Config // for all Alertmanagers
	sets    []*alertmanagerSet
}

// alertmanagerSet is one entry of alerting.alertmanagers.
type alertmanagerSet struct {
	block  string // position in the file, for messages
	config *config.AlertmanagerConfig
	client *http.Client
	// static bypasses the discovery manager, so that the first alerts after a start are not lost.
	static  []*targetgroup.Group
	dynamic discovery.Configs
	// name identifies the results of dynamic. It depends on dynamic and not on the position in the file, so that
	// after a reload, a set never uses its credentials for the addresses of another one.
	name string
}

func (c *Config) loadAlerting(section *config.AlertingConfig, dir string) (err error) {
	if slices.Contains(section.AlertmanagerConfigs, nil) {
		return errors.New("alertmanagers has an empty entry")
	}
	if err := section.Validate(c.global.MetricNameValidationScheme); err != nil {
		return err
	}
	c.Settings.Alerting = map[string]string{}
	if c.alerting.relabel = section.AlertRelabelConfigs; len(c.alerting.relabel) > 0 {
		if c.Settings.Alerting["alert_relabel_configs"], err = digestYAML(c.alerting.relabel); err != nil {
			return err
		}
	}
	for i, entry := range section.AlertmanagerConfigs {
		block := fmt.Sprintf("alertmanagers[%d]", i)
		digest, err := digestYAML(entry)
		if err == nil {
			entry.SetDirectory(dir)
			err = c.addAlertmanagers(block, entry)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", block, err)
		}
		c.Settings.Alerting[block] = fmt.Sprintf("%s %q", digest, inlineCredentials(&entry.HTTPClientConfig))
	}
	return nil
}

// digestYAML returns a hash of a configuration that does not depend on its formatting or secrets.
func digestYAML(v any) (string, error) {
	hash := fnv.New64a()
	err := yaml.NewEncoder(hash).Encode(v)
	return fmt.Sprintf("%x", hash.Sum64()), err
}

func (c *Config) addAlertmanagers(block string, entry *config.AlertmanagerConfig) (err error) {
	if entry.SigV4Config != nil {
		return errors.New("sigv4 is not supported; send the alerts through a proxy that signs requests")
	}
	set := &alertmanagerSet{block: block, config: entry}
	if set.client, err = commonconfig.NewClientFromConfig(entry.HTTPClientConfig, "alertmanager"); err != nil {
		return err
	}
	set.client.Timeout = time.Duration(cmp.Or(entry.Timeout, config.DefaultAlertmanagerConfig.Timeout))
	for _, sd := range entry.ServiceDiscoveryConfigs {
		if err := c.checkDiscovery("alerting: "+block, sd); err != nil {
			return err
		}
		if static, ok := sd.(discovery.StaticConfig); ok {
			set.static = append(set.static, static...)
		} else {
			set.dynamic = append(set.dynamic, sd)
		}
	}
	if _, err := set.resolve(nil); err != nil {
		return err
	}
	digest, err := digestYAML(set.dynamic)
	set.name = "alertmanagers-" + digest
	for slices.ContainsFunc(c.alerting.sets, func(other *alertmanagerSet) bool { return other.name == set.name }) {
		set.name += "+"
	}
	c.alerting.sets = append(c.alerting.sets, set)
	return err
}

// resolve applies relabel_configs to the static and the discovered targets. The Group is valid even with an
// error, which is about one of the addresses that it omits.
func (s *alertmanagerSet) resolve(discovered []*targetgroup.Group) (g alertmanager.Group, err error) {
	g = alertmanager.Group{Client: s.client, Relabel: s.config.AlertRelabelConfigs, Discovered: len(s.dynamic) > 0}
	b := labels.NewBuilder(labels.EmptyLabels())
	endpoint := func(address string) string {
		return (&url.URL{Scheme: b.Get(model.SchemeLabel), Host: address, Path: b.Get(alertsPathLabel)}).String()
	}
	for _, group := range slices.Concat(s.static, discovered) {
		for _, target := range group.Targets {
			s.setLabels(b, group.Labels, target)
			original := endpoint(redact.Value(b.Get(model.AddressLabel)))
			keep := relabel.ProcessBuilder(b, s.config.RelabelConfigs...)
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
func (s *alertmanagerSet) setLabels(b *labels.Builder, group, target model.LabelSet) {
	b.Reset(labels.EmptyLabels())
	for name, value := range target {
		b.Set(string(name), string(value))
	}
	b.Set(model.SchemeLabel, s.config.Scheme)
	b.Set(alertsPathLabel, path.Join("/", s.config.PathPrefix, "api", string(s.config.APIVersion), "alerts"))
	for name, value := range group {
		if _, ok := target[name]; !ok {
			b.Set(string(name), string(value))
		}
	}
}
