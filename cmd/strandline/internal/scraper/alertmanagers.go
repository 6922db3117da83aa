package scraper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/api"
)

// Alertmanagers discovers the Alertmanagers of the last Config applied. It runs on every node of a cluster.
// One goroutine must call Apply and Close. Notifications is safe for concurrent use.
type Alertmanagers struct {
	o         Options
	sdMetrics func() (*discovery.SDMetrics, error)
	set       func([]alertmanager.Group)
	providers *providerSet
	manager   *discovery.Manager // nil until a configuration needs it
	stop      func()
	mu        struct {
		sync.Mutex
		config     alerting
		extra      alertmanager.Group
		emptySince map[string]time.Time // by alertmanagerSet.block, for those whose discovery found nothing
	}
}

// NewAlertmanagers returns an Alertmanagers that calls set after each change. It shares the metrics of service
// discovery with s, and is part of its DiscoveryProblem. It must be called only once.
func (s *Scraper) NewAlertmanagers(set func([]alertmanager.Group)) *Alertmanagers {
	a := &Alertmanagers{o: s.o, sdMetrics: s.sdMetrics, set: set, providers: s.alertmanagers, stop: func() {}}
	a.o.Logger = s.o.Logger.With("component", "alerting")
	return a
}

// Apply replaces the configuration. extra has the Alertmanagers that are not from the file, to which its
// alert_relabel_configs also apply. Static Alertmanagers take effect before Apply returns.
func (a *Alertmanagers) Apply(c *Config, extra alertmanager.Group) error {
	configs := map[string]discovery.Configs{}
	for _, set := range c.alerting.sets {
		if len(set.dynamic) > 0 {
			configs[set.name] = set.dynamic
		}
	}
	a.mu.Lock()
	previous := a.mu.config
	a.mu.config = c.alerting
	a.mu.extra = extra
	configs = a.providers.apply(configs, previousNames(previous.sets, c.alerting.sets))
	a.providers.publish(a.publishLocked)
	a.mu.Unlock()
	for _, set := range previous.sets {
		set.client.CloseIdleConnections()
	}
	if a.manager == nil {
		if len(configs) == 0 {
			return nil
		}
		if err := a.start(); err != nil {
			return err
		}
	}
	return a.manager.ApplyConfig(configs)
}

// previousNames finds the entries whose discovery a reload has changed. They keep their Alertmanagers until the new
// discovery has synchronized, unless those would receive other credentials.
func previousNames(before, after []*alertmanagerSet) map[string]string {
	has := func(sets []*alertmanagerSet, name string) bool {
		return slices.ContainsFunc(sets, func(set *alertmanagerSet) bool { return set.name == name })
	}
	names := map[string]string{}
	for _, set := range after {
		for _, old := range before {
			sameClient := old.config.Scheme == set.config.Scheme && reflect.DeepEqual(old.config.HTTPClientConfig, set.config.HTTPClientConfig)
			if sameClient && old.block == set.block && !has(before, set.name) && !has(after, old.name) {
				names[set.name] = old.name
			}
		}
	}
	return names
}

func (a *Alertmanagers) start() error {
	metrics, err := a.sdMetrics()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	manager := discovery.NewManager(ctx, a.o.Logger, a.o.Registerer, metrics, discovery.Name("notify"),
		discovery.HTTPClientOptions(commonconfig.WithUserAgent(a.o.UserAgent)))
	if manager == nil {
		cancel()
		return errors.New("failed to start service discovery; see the server log")
	}
	var wg sync.WaitGroup
	wg.Go(func() { _ = manager.Run() }) // returns the error of ctx
	wg.Go(func() {
		for ctx.Err() == nil {
			select {
			case <-manager.SyncCh():
			case <-a.providers.changed:
			}
			a.mu.Lock()
			if ctx.Err() == nil {
				a.providers.publish(a.publishLocked)
			}
			a.mu.Unlock()
		}
	})
	a.manager, a.stop = manager, func() { cancel(); wg.Wait() }
	return nil
}

// publishLocked passes the Alertmanagers to set. The keys of targets are the values of alertmanagerSet.name.
func (a *Alertmanagers) publishLocked(targets map[string][]*targetgroup.Group) {
	groups, emptySince := []alertmanager.Group{a.mu.extra}, map[string]time.Time{}
	for _, set := range a.mu.config.sets {
		discovered, started := targets[set.name]
		g, err := set.resolve(discovered)
		if err != nil {
			a.o.Logger.Error("skipped a discovered Alertmanager", "err", err)
		}
		if started && len(g.URLs) == 0 {
			emptySince[set.block] = cmp.Or(a.mu.emptySince[set.block], time.Now().UTC())
		}
		groups = append(groups, g)
	}
	a.mu.emptySince = emptySince
	for i := range groups {
		groups[i].Relabel = slices.Concat(a.mu.config.relabel, groups[i].Relabel)
	}
	a.set(groups)
}

// Notifications returns the current failures of discovery, and the entries for which it finds no Alertmanager.
// Only the latter reveal failures of Kubernetes discovery.
func (a *Alertmanagers) Notifications() []api.Notification {
	list := a.providers.failures.list(time.Now())
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, block := range slices.Sorted(maps.Keys(a.mu.emptySince)) {
		list = append(list, api.Notification{Text: fmt.Sprintf("Alerting: service discovery found no Alertmanager for %s in config.file. "+
			"Check its relabel_configs and the server log.", block), Date: a.mu.emptySince[block], Active: true})
	}
	return list
}

// Close stops discovery. It does not call set, so the last Alertmanagers receive the remaining alerts.
func (a *Alertmanagers) Close() { a.stop() }
