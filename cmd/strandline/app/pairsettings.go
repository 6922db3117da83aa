package app

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
)

// siteSettings returns the settings that must be equal in a cluster, but can differ between the sides of a standby pair.
func siteSettings() []string {
	return strings.Fields(`standby-at standby-of isolated cluster-heartbeat cluster-heal-after cluster-auto-add consistency
		object-store-url object-store-backup-keep object-store-tier-after object-store-encryption object-store-kms-key-id
		object-store-storage-class kafka-brokers config.file alertmanager-user external-labels`)
}

// pairSettings is sharedSettings for the two sides of a standby pair. It omits the addresses and credentials of the
// services that a site uses, and the allowed differences. recorded is the retention policy of the store.
func pairSettings(loaded *settings, initial *config.Config, recorded engine.RetentionSettings) map[string]cluster.Setting {
	c := initial.InForce(loaded.Config)
	applyRecordedRetention(c, recorded)
	c.Users = withoutPasswordHashes(c.Users)
	allowed := c.StandbyAllowedDifferences
	groups := withoutAllowedItems(ruleFileContents(loaded.groups), "rule-files", allowed)
	jobs := withoutAllowedItems(withoutCredentials(loaded.collection.Jobs), "scrape-config", allowed)
	values := c.Shared(groups, jobs)
	values["alertmanagers"] = alertmanagerPresence(values)
	values["remote-write"] = onlyItemNames(values["remote-write"])
	values["tokens"] = withItems(values["tokens"], tokenContents(c))
	values["users"] = withItems(values["users"], userContents(c))
	for _, name := range slices.Concat(siteSettings(), allowed) {
		delete(values, name)
	}
	return digestSettings(values)
}

// applyRecordedRetention gives the retention settings that are not set the values that the store keeps using.
func applyRecordedRetention(c *config.Config, recorded engine.RetentionSettings) {
	given := c.RetentionSettings()
	if given.Retention == nil {
		c.Retention = max(recorded.Retention, 0)
	}
	if given.Bytes == nil {
		c.RetentionBytes = max(recorded.Bytes, 0)
	}
	if given.Rules == nil {
		c.RetentionRules = recorded.Rules
	}
}

// withoutCredentials keeps only the hash of each job in collect.Config.Jobs. Without authentication, any client can
// request the digests of a side, and could use them to guess the password of a target.
func withoutCredentials(jobs map[string]string) map[string]string {
	hashes := map[string]string{}
	for name, contents := range jobs {
		hashes[name], _, _ = strings.Cut(contents, " ")
	}
	return hashes
}

// withoutPasswordHashes returns a copy of the users. The hashes are salted, so they can differ for the same password.
func withoutPasswordHashes(users []auth.User) []auth.User {
	users = slices.Clone(users)
	for i := range users {
		users[i].Hash = ""
	}
	return users
}

// withoutAllowedItems removes the items of a setting that standby-allowed-differences lists, in place.
func withoutAllowedItems(items map[string]string, setting string, allowed []string) map[string]string {
	maps.DeleteFunc(items, func(name, _ string) bool { return slices.Contains(allowed, setting+"/"+name) })
	return items
}

// alertmanagerPresence has only whether a setting or config.file configures an Alertmanager.
func alertmanagerPresence(values map[string]config.SharedValue) config.SharedValue {
	_, isInFile := values["config.file"].Items["alertmanagers[0]"]
	if isInFile || values["alertmanagers"].Contents != "" {
		return config.SharedValue{Summary: "set", Contents: "set"}
	}
	return config.SharedValue{Summary: "not set"}
}

// onlyItemNames removes the contents of the items of a value.
func onlyItemNames(v config.SharedValue) config.SharedValue {
	names := slices.Sorted(maps.Keys(v.Items))
	reduced := config.SharedValue{Summary: v.Summary, Contents: fmt.Sprintf("%q", names), Items: map[string]string{}}
	for _, name := range names {
		reduced.Items[name] = ""
	}
	return reduced
}

// withItems lets a difference name the tokens or users whose secrets or roles differ.
func withItems(v config.SharedValue, items map[string]string) config.SharedValue {
	v.Items = items
	return v
}

func tokenContents(c *config.Config) map[string]string {
	contents := map[string]string{}
	for _, t := range c.Tokens {
		contents[t.Name] += fmt.Sprintln(strings.ToLower(t.Hash), t.Role)
	}
	return contents
}

func userContents(c *config.Config) map[string]string {
	contents := map[string]string{}
	for _, u := range c.Users {
		contents[u.Name] = fmt.Sprint(u.Role)
	}
	return contents
}
