package app

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/rules"
)

// sharedSettings returns the values in effect of the settings that must be equal on all nodes. Those that
// require a restart keep their initial values. a is nil without authentication.
func sharedSettings(loaded *settings, initial *config.Config, a *auth.Authenticator) map[string]cluster.Setting {
	values := initial.InForce(loaded.Config).Shared(ruleFileContents(loaded.groups), loaded.collection.Jobs)
	shared := digestSettings(values)
	addAccessSettings(shared, a)
	return shared
}

func (n *clusterNode) shareSettings(loaded *settings, initial *config.Config, a *auth.Authenticator) {
	shared := sharedSettings(loaded, initial, a)
	n.SetSettings(shared)
	n.assignment.SetSettings(workSettingsDigest(shared))
}

// workSettingsDigest returns a digest of the shared settings that affect the result of every scrape or rule.
// A node that differs from the others in one of them gets only the work that does not fit on them.
func workSettingsDigest(shared map[string]cluster.Setting) (sum uint64) {
	for _, name := range workSettings() {
		sum += xxhash.Sum64String(name + "=" + shared[name].Digest)
	}
	return sum
}

func workSettings() []string {
	return strings.Fields(`write-relabel-configs max-future query-lookback-delta promql-features replica-label rule-interval external-labels
		config.file alertmanagers alertmanager-user alert-resend-delay alert-outage-tolerance alert-grace-period`)
}

// digestSettings replaces the contents of the values, which can have secrets, with their digests.
func digestSettings(values map[string]config.SharedValue) map[string]cluster.Setting {
	shared := map[string]cluster.Setting{}
	for name, v := range values {
		s := cluster.Setting{Summary: v.Summary, Digest: digest(v.Contents), Items: map[string]string{}, EnablesLeaderTask: v.EnablesLeaderTask}
		for item, contents := range v.Items {
			s.Items[item] = digest(contents)
		}
		shared[name] = s
	}
	return shared
}

func digest(contents string) string {
	sum := sha256.Sum256([]byte(contents))
	return hex.EncodeToString(sum[:16])
}

// ruleFileContents returns the groups from rule-files by name, in a form that does not depend on paths,
// formatting or the order of groups.
func ruleFileContents(groups []rules.GroupSpec) map[string]string {
	byName := map[string][]string{} // different files can use the same group name
	for _, g := range groups {
		if g.File == selfAlertsFile || g.File == sloFile {
			continue
		}
		var b strings.Builder
		fmt.Fprintf(&b, "%d %d %d\n", g.Interval, g.Offset, g.Limit)
		for _, r := range g.Rules {
			fmt.Fprintf(&b, "%q %t %q %d %d %s %s\n", r.Name, r.Alerting, r.Query, r.For, r.KeepFiringFor, r.Labels, r.Annotations)
		}
		byName[g.Name] = append(byName[g.Name], b.String())
	}
	contents := map[string]string{}
	for name, list := range byName {
		slices.Sort(list)
		contents[name] = strings.Join(list, "")
	}
	return contents
}

// settingProblems reports each setting that differs between nodes.
func settingProblems(node *cluster.Node) (list []condition.Problem) {
	for _, d := range node.SettingDifferences() {
		list = append(list, condition.SettingsDiffer.Problem(differenceText(d), d.Since))
	}
	return list
}

func (n *clusterNode) scrapeWarnings() (warnings []string) {
	for _, d := range n.SettingDifferences() {
		if d.Setting == "scrape" || d.Setting == "scrape-config" {
			warnings = append(warnings, differenceText(d))
		}
	}
	return warnings
}

func differenceText(d cluster.SettingDifference) string {
	return fmt.Sprintf("Nodes differ in %s. Give all nodes the same value, then reload or restart them.", d)
}
