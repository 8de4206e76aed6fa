package main

import (
	"strings"
	"testing"
	"testing/synctest"
)

func TestUncommittedRemovalIsNotListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, none)
		c.setRules(rules{candidate: "n2", isolated: "n1"})
		c.askLater("n1", "DELETE /members/n3", "")

		if got := c.ask("n1", "GET /members", ""); got != "500" {
			t.Errorf("the isolated leader lists %s", got)
		}

		settle()
		if got := c.ask("n3", "GET /members", ""); !strings.Contains(got, `"n3"`) {
			t.Errorf("a follower lists %s", got)
		}
	})
}
