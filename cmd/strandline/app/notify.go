package app

import (
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/server/config"
)

// configurationProblems reports a failed reload, and the settings that may not have the intended effect.
func configurationProblems(env *environment) (list []condition.Problem) {
	if at := env.reloads.failedAt(); !at.IsZero() {
		list = append(list, condition.SettingsNotRead.Problem("Configuration reload has failed.", at))
	}
	_, loaded := env.reloads.last()
	for _, text := range env.reloads.current().Ignored() {
		list = append(list, condition.SettingIgnored.Problem("Configuration: "+text+".", loaded))
	}
	if env.cfg.Isolated {
		list = append(list, condition.Isolated.Problem("Configuration: "+config.IsolatedWarning+".", loaded))
	}
	return list
}
