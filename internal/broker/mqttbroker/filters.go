package mqttbroker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/eclipse/paho.golang/packets"

	"github.com/rubato-faas/rubato/api"
)

// checkFilters checks the syntax, because a broker may close the connection without a reason.
func checkFilters(filters []string) error {
	for _, f := range filters {
		inner, group := unshare(f)
		if inner == "" || inner != f && (group == "" || strings.ContainsAny(group, "+#")) {
			return fmt.Errorf("%w: topic filter %q: want $share/GROUP/FILTER", api.ErrInvalid, f)
		}
		levels := strings.Split(inner, "/")
		for i, level := range levels {
			if len(level) > 1 && strings.ContainsAny(level, "+#") || level == "#" && i < len(levels)-1 {
				return fmt.Errorf("%w: topic filter %q: + and # must be a whole level, and # the last, as in sensors/+/data/#",
					api.ErrInvalid, f)
			}
		}
	}
	return nil
}

// unshare splits the filter of a shared subscription. It returns any other as it is.
func unshare(filter string) (inner, group string) {
	rest, shared := strings.CutPrefix(filter, "$share/")
	if !shared {
		return filter, ""
	}
	group, inner, _ = strings.Cut(rest, "/")
	return inner, group
}

// widest omits the filters that another one covers. A broker may send a message once for each filter that matches.
func widest(filters []string) []string {
	return slices.DeleteFunc(slices.Clone(filters), func(f string) bool {
		return slices.ContainsFunc(filters, func(other string) bool { return other != f && covers(other, f) })
	})
}

// covers reports whether wide matches all topics that narrow does. Of equivalent filters, only one covers the other.
func covers(wide, narrow string) bool {
	w, n := strings.Split(wide, "/"), strings.Split(narrow, "/")
	if strings.HasPrefix(narrow, "$") && (w[0] != n[0] || n[0] == "$share") { // wildcards do not match such a first level
		return false
	}
	for i, level := range w {
		switch {
		case level == "#":
			return true
		case i == len(n) || n[i] == "#" || level != "+" && level != n[i]:
			return false
		}
	}
	return len(w) == len(n)
}

// maxFilters limits those of one request. AWS IoT closes the connection for more.
const maxFilters = 8

// subscribePacket asks for the retained messages of those filters for which retained returns true.
func subscribePacket(id uint16, filters []string, retained func(string) bool) *packets.Subscribe {
	p := &packets.Subscribe{PacketID: id, Properties: &packets.Properties{}}
	for _, f := range filters {
		o := packets.SubOptions{Topic: f, QoS: 1, RetainHandling: packets.RetainDoNotSend}
		if retained(f) {
			o.RetainHandling = packets.RetainSendOnSubscribeIfNew
		}
		p.Subscriptions = append(p.Subscriptions, o)
	}
	return p
}

// subscribed returns the filters that the broker has accepted, and an error unless all have QoS 1.
func subscribed(filters []string, ack *packets.Suback) (accepted []string, err error) {
	if len(ack.Reasons) != len(filters) {
		return nil, fmt.Errorf("%w: the MQTT broker has replied for %d of %d topic filters",
			api.ErrUnavailable, len(ack.Reasons), len(filters))
	}
	for i, code := range ack.Reasons {
		if code < firstErrorCode {
			accepted = append(accepted, filters[i])
		}
		if code == packets.SubackGrantedQoS0 {
			err = cmp.Or(err, fmt.Errorf("%w: the MQTT broker grants only QoS 0 for %q, so messages could be lost: "+
				"allow QoS 1 there", api.ErrInvalid, filters[i]))
		} else if code >= firstErrorCode {
			err = cmp.Or(err, rejection(fmt.Sprintf("topic filter %q", filters[i]), code, ack.Reason(i), ack.Properties))
		}
	}
	return accepted, err
}
