package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// installationMarker precedes the ID of the installation in a group.instance.id.
const installationMarker = ".installation-"

// membership identifies a server to the group coordinator.
type membership struct {
	group, instanceID string
	installation      string // empty if it is unknown
}

func (c *Consumer) identify(ctx context.Context) error {
	if c.o.Identify == nil {
		c.membership = membership{group: c.o.Settings.Group, instanceID: c.o.InstanceID}
		return nil
	}
	installation, group, err := c.o.Identify(ctx)
	if err != nil {
		return err
	}
	c.membership = membership{group: group, instanceID: c.o.InstanceID + installationMarker + installation, installation: installation}
	return nil
}

// checkMembers reports another installation that takes partitions from this one. Neither leaves the group, because
// the one that has joined last may be the production system after a restart.
func (c *Consumer) checkMembers(ctx context.Context) {
	if c.membership.installation == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	groups, err := kadm.NewClient(c.monitor).DescribeGroups(ctx, c.membership.group)
	group := groups[c.membership.group]
	if err != nil || group.Err != nil { // measureLag needs the same broker and permission, and reports their failures.
		return
	}
	var problem error
	if i := slices.IndexFunc(group.Members, c.isCompetitor); i >= 0 {
		problem = fmt.Errorf("group %s has a member of another cluster or standalone server, at %s; give each installation its own kafka-group",
			c.membership.group, strings.TrimPrefix(group.Members[i].ClientHost, "/"))
	}
	c.status.report(sharedGroup, problem)
}

// isCompetitor reports whether a member belongs to another installation and consumes one of our topics. A member
// that names no installation may be an older node of this cluster.
func (c *Consumer) isCompetitor(m kadm.DescribedGroupMember) bool {
	subscription, ok := m.Join.AsConsumer()
	if !ok || m.InstanceID == nil {
		return false
	}
	_, installation, named := strings.Cut(*m.InstanceID, installationMarker)
	if !named || installation == c.membership.installation {
		return false
	}
	return slices.ContainsFunc(subscription.Topics, func(topic string) bool { return slices.Contains(c.topics, topic) })
}
