package app

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/collect"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/rules"
)

var errIsolatedChanged = errors.New("isolated cannot be changed by a reload; restart the server")

// settings are the loaded settings and the rules and scrape jobs that they refer to.
type settings struct {
	*config.Config
	groups     []rules.GroupSpec
	collection *collect.Config
	// editedAlerts are the names of the built-in alerts that rule-files replaces.
	editedAlerts []string
}

func loadSettings(host *Config) (*settings, error) {
	c, err := host.Settings()
	if err != nil {
		return nil, err
	}
	if unknown := c.UnknownFlags(); host.embedded && len(unknown) > 0 { // The callers of Run can pass the flags of their command.
		return nil, fmt.Errorf("Config.Settings has the unknown flags %q: use the names that `strandline serve --help-all` lists, "+
			"without leading dashes, and pass other settings in the configuration file", unknown)
	}
	collection, err := collect.Load(c)
	if err != nil {
		return nil, err
	}
	if err := checkDestinationNames(collection); err != nil {
		return nil, err
	}
	c = collection.Settings
	groups, err := loadRules(c)
	if err != nil {
		return nil, err
	}
	parser, defaults := ruleDefaults(c)
	hostGroups, err := wiring.LoadRules(host.Files, parser, defaults)
	if err != nil {
		return nil, err
	}
	loaded := &settings{Config: c, groups: append(groups, hostGroups...), collection: collection}
	if err := loaded.applyDefaultOfSelfAlerts(); err != nil {
		return nil, err
	}
	return loaded, nil
}

// reload loads the settings again and applies those that do not require a restart. If it fails, the
// previous settings stay in effect, with the current contents of their token files.
func (in *instance) reload() error {
	env := in.env
	before := in.digestFiles()
	defer func() { in.files.recordLoad(before, in.digestFiles()) }()
	next, err := loadSettings(&in.config)
	if err == nil && next.Isolated != env.cfg.Isolated {
		err = errIsolatedChanged
	}
	if err == nil && in.core != nil { // the data directory may have another replica label than the settings
		err = in.core.DB.CheckRetentionRules(next.RetentionRules)
	}
	if err == nil && in.core != nil {
		err = prepareTeamChange(env, in.core, next.Config)
	}
	if err == nil {
		err = in.front.apply(next.Config)
	}
	if err != nil {
		env.reloads.failed()
		env.log.Error("config not reloaded", "err", err)
		in.rereadTokens() // The cause can be an emptied token file, whose tokens must not outlast the reload.
		return err
	}
	setLevel(&env.level, next.LogLevel)
	in.setSettings(next)
	env.reloads.succeeded(env.currentSettings())
	env.logWarnings(next.Config)
	env.log.Info("config reloaded")
	if in.core != nil {
		checkShardsSetting(env.log, in.core.DB, next.Shards)
	}
	hasNoEffect := func(name string) bool { return name == "shards" } // even after a restart
	if names := slices.DeleteFunc(env.cfg.NeedRestart(next.Config), hasNoEffect); len(names) > 0 {
		env.log.Warn("some changed settings require a restart", "keys", names)
	}
	return nil
}

// setSettings passes settings that the frontend has accepted to the features. It does not count as a reload.
func (in *instance) setSettings(next *settings) {
	in.env.settings = next
	in.env.reloads.setCurrent(in.env.cfg.InForce(next.Config))
	if in.core == nil { // finishStartup applies them
		return
	}

	in.core.Reload()
	next.logSelfAlerts(in.env.log)
}

// reloadStatus has the settings in effect and the result of the last reload. It is safe for concurrent use.
type reloadStatus struct {
	mu struct {
		sync.Mutex
		current *config.Config
		failed  time.Time // zero if the last attempt succeeded
		at      time.Time // of the last success
		// tokensFailed is the time since which token files cannot be reread, or zero.
		tokensFailed time.Time
	}
}

// newReloadStatus records the initial settings and registers the equivalents of Prometheus' reload metrics.
func newReloadStatus(c *config.Config, reg prometheus.Registerer) *reloadStatus {
	r := &reloadStatus{}
	r.succeeded(c)
	reg.MustRegister(newTokenExpiry(r),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_config_last_reload_successful", Help: "Whether the last configuration reload succeeded."},
			func() float64 {
				if ok, _ := r.last(); !ok {
					return 0
				}
				return 1
			}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_config_last_reload_success_timestamp_seconds", Help: "Time of the last successful configuration load, in Unix seconds."},
			func() float64 {
				_, at := r.last()
				return float64(at.UnixMilli()) / 1000
			}))
	return r
}

func (r *reloadStatus) succeeded(current *config.Config) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.current = current
	r.mu.failed = time.Time{}
	r.mu.tokensFailed = time.Time{}
	r.mu.at = time.Now()
}

// setCurrent replaces the settings in effect, but not the result of the last reload.
func (r *reloadStatus) setCurrent(current *config.Config) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.current = current
}

// recordTokens records the result of rereading the token files, and reports whether it is the first of consecutive failures.
func (r *reloadStatus) recordTokens(err error) (first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	first = err != nil && r.mu.tokensFailed.IsZero()
	if first {
		r.mu.tokensFailed = time.Now()
	} else if err == nil {
		r.mu.tokensFailed = time.Time{}
	}
	return first
}

func (r *reloadStatus) failed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.failed = time.Now()
}

// failedAt returns when the last reload failed or token files became invalid, or zero if neither is the case.
func (r *reloadStatus) failedAt() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.failed.IsZero() {
		return r.mu.tokensFailed
	}
	return r.mu.failed
}

// last returns whether the last attempt succeeded, and the time of the last success.
func (r *reloadStatus) last() (ok bool, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.failed.IsZero() && r.mu.tokensFailed.IsZero(), r.mu.at
}

func (r *reloadStatus) current() *config.Config {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.current
}
