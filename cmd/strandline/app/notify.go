package app

import (
	"cmp"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/config"
)

// notifyFunc adds a notification about a condition that has held since a time.
type notifyFunc func(text string, since time.Time)

// notifications returns the conditions that need an operator's attention.
func notifications(env *environment, db *engine.DB) (list []api.Notification) {
	add := func(text string, at time.Time) {
		list = append(list, api.Notification{Text: api.Redact(text), Date: at.UTC(), Active: true})
	}
	if at := env.reloads.failedAt(); !at.IsZero() {
		add("Configuration reload has failed.", at)
	}
	_, loaded := env.reloads.last()
	for _, text := range env.reloads.current().Ignored() {
		add("Configuration: "+text+".", loaded)
	}
	if env.cfg.Isolated {
		add("Configuration: "+config.IsolatedWarning+".", loaded)
	}
	if env.reloads.current().LacksSelfAlerts() {
		add("Configuration: "+config.SelfAlertsWarning+".", loaded)
	}
	tokenNotifications(env.reloads.current().Tokens, time.Now(), add)
	healthNotifications(env.health.cluster.Load(), add)
	stats := db.Stats()
	if stats.ReadOnly {
		add("The disk is nearly full: writes are rejected.", time.Now())
	} else {
		capacityNotifications(db.Capacity(), add)
	}
	for i, setting := range []string{"warm-dir", "cold-dir"} {
		if stats.TierFull[i+1] && !stats.TierFull[0] {
			add(fmt.Sprintf("The disk of %s is full: data stays in the previous tier.", setting), time.Now())
		}
	}
	tierNotifications(db, &stats, add)
	retentionNotifications(db, &stats, add)
	backupNotifications(db.ObjectStatus(), add)
	for _, u := range db.LimitUses() {
		if u.Near() && u.Series > 0 {
			add(fmt.Sprintf("The active series of %s are above 80 %% of their limit, %d. Drop series at the sender or with write-relabel-configs, or raise %s.", cmp.Or(u.Of, "all metrics"), u.Limit, u.Setting), time.Now())
		}
	}
	return list
}
