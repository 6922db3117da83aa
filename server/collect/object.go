package collect

import (
	"errors"
	"regexp"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/kube"
	"github.com/strandline-db/strandline/server/internal/promconfig"
	"github.com/strandline-db/strandline/server/rules"
)

// loadedObject is an object with the result of loading its jobs or rules. It is immutable.
type loadedObject struct {
	kube.Object
	jobs   *promconfig.Config
	groups []rules.GroupSpec
	err    error // of the translation or of loading; jobs and groups are then those of lastValid
	// lastValid is the version that is used in place of an invalid one. It is nil if there is none.
	lastValid *loadedObject
	since     time.Time
}

// rulePosition matches the start of an error in a rule file. The author of an object never sees that file.
var rulePosition = regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(rules.ErrBadRules.Error()) + `: [^ ]+ (\d+:\d+: )*`)

// loadObject loads an object. Like a file, an invalid one keeps the jobs and rules of its last valid version.
func loadObject(source kube.Object, file *promconfig.Config, r Rules) *loadedObject {
	o := loadVersion(source, file, r)
	if o.err == nil || source.LastValid == nil {
		return o
	}
	if previous := loadVersion(*source.LastValid, file, r); previous.err == nil {
		o.lastValid = previous
		o.jobs = previous.jobs
		o.groups = previous.groups
	}
	return o
}

// loadVersion loads the jobs or the rules of one version of an object, with the same defaults as for files.
func loadVersion(source kube.Object, file *promconfig.Config, r Rules) *loadedObject {
	o := &loadedObject{Object: source, err: source.Err, since: time.Now()}
	switch jobs, err := source.ScrapeConfigs(); {
	case err != nil:
		o.err = err
	case len(jobs) > 0:
		o.jobs, o.err = file.LoadAdded(jobs)
		if o.err == nil {
			o.jobs.Precedence = precedenceOf(source)
		}
	case source.Rules != "":
		o.groups, o.err = loadObjectRules(source, r)
	}
	return o
}

func loadObjectRules(source kube.Object, r Rules) ([]rules.GroupSpec, error) {
	groups, err := rules.ParseUntrusted(source.ID.String(), []byte(source.Rules), r.Parser, r.Defaults)
	if err != nil {
		return nil, errors.New(rulePosition.ReplaceAllString(err.Error(), ""))
	}
	for i := range groups {
		groups[i].Late = true
	}
	if source.EnforcedLabel != "" {
		rules.Confine(groups, labels.Label{Name: source.EnforcedLabel, Value: source.Namespace})
	}
	return groups, nil
}

// precedenceOf makes built-in jobs yield to objects. A confined object does not replace them, because it could then
// remove the metrics of all other namespaces.
func precedenceOf(o kube.Object) promconfig.Precedence {
	switch {
	case o.IsBuiltIn():
		return promconfig.Fallback
	case o.EnforcedLabel != "":
		return promconfig.Independent
	}
	return promconfig.Covering
}
