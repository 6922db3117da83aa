package app

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/auth"
)

// addAccessSettings adds the scope in effect of each team and credential to the items of the setting teams. They do
// not change its digest, because the settings that they derive from are compared themselves. a may be nil.
func addAccessSettings(shared map[string]cluster.Setting, a *auth.Authenticator) {
	items := shared["teams"].Items
	items[server.AuthenticationSetting] = strconv.FormatBool(a != nil)
	if a == nil {
		return
	}
	for key, contents := range a.AccessSettings() {
		items[key] = digest(contents)
	}
}

func (n *clusterNode) accessDiffers(key string, permissive bool) bool {
	if !n.accessCompared.Load() {
		return key == server.TenantLabelSetting && permissive // An early write must not lose its tenant.
	}

	setting, item := "teams", key
	if key == server.TenantLabelSetting {
		setting, item = key, ""
	}
	same, other := n.SettingSupport(setting, item)
	return other > same || other > 0 && other == same && permissive
}

func (n *clusterNode) agreesOnTeams(a *auth.Authenticator) bool {
	if !n.accessCompared.Load() || n.accessDiffers("", true) {
		return false
	}

	for key := range a.AccessSettings() {
		if n.accessDiffers(key, true) {
			return false
		}
	}
	return true
}

// teamProblems reports the teams whose credentials do not determine what they own.
func teamProblems(a *auth.Authenticator, since time.Time) (list []condition.Problem) {
	if a == nil {
		return nil
	}
	for _, team := range a.DividedTeams() {
		text := fmt.Sprintf("The editors of team %q have different scopes, so their results get different values of the label %s, "+
			"and they cannot read each other's. Give them the same scope, or put them in separate teams.", team, auth.TeamLabel)
		if values := a.RenamedValues(team); len(values) > 0 {
			text += fmt.Sprintf(" Rules from an earlier release now use the value %s instead of %s, so check the alert routes, silences and queries that use it. "+
				"If you have just added an editor, you can restore the value: remove that editor, save one of the team's rule groups, and add the editor again.",
				strings.Join(values, " or "), team)
		}
		list = append(list, condition.TeamScopesAmbiguous.Problem(text, since))
	}
	shared := a.SharedSelectors()
	for _, selector := range slices.Sorted(maps.Keys(shared)) {
		text := fmt.Sprintf("The selector %s is in the scope of several teams, so it counts as shared for %s: the results of new and changed rules get the label %s. "+
			"Unchanged rules from an earlier release still write its series, and these teams can silence its alerts unless a team owns it. "+
			"Each such rule and silence has a warning. To prevent both, define the teams in teams, with the selector in the scope of at most one and in also-reads of the others.",
			selector, strings.Join(shared[selector], ", "), auth.TeamLabel)
		list = append(list, condition.TeamScopesAmbiguous.Problem(text, since))
	}
	return list
}
