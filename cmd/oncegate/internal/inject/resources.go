package inject

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strings"
)

// amount is a quantity of Kubernetes, such as 250m or 512Mi. It is empty if it is not set.
type amount string

// UnmarshalJSON implements json.Unmarshaler. A quantity is a string or a number.
func (a *amount) UnmarshalJSON(text []byte) error {
	if string(text) != "null" {
		*a = amount(strings.Trim(string(text), `"`))
	}
	return nil
}

var (
	amountForm  = regexp.MustCompile(`^\+?([0-9.]{1,30}(?:[eE][+-]?[0-9]{1,2})?)([A-Za-z]*)$`)
	amountUnits = map[string]*big.Rat{
		"": big.NewRat(1, 1), "n": big.NewRat(1, 1e9), "u": big.NewRat(1, 1e6), "m": big.NewRat(1, 1e3),
		"k": big.NewRat(1e3, 1), "M": big.NewRat(1e6, 1), "G": big.NewRat(1e9, 1), "T": big.NewRat(1e12, 1),
		"Ki": big.NewRat(1<<10, 1), "Mi": big.NewRat(1<<20, 1), "Gi": big.NewRat(1<<30, 1), "Ti": big.NewRat(1<<40, 1),
	}
)

// value returns the amount as a number, or zero if it is not a valid quantity.
func (a amount) value() *big.Rat {
	if found := amountForm.FindStringSubmatch(string(a)); found != nil && amountUnits[found[2]] != nil {
		if n, ok := new(big.Rat).SetString(found[1]); ok {
			return n.Mul(n, amountUnits[found[2]])
		}
	}
	return new(big.Rat)
}

func (a amount) compare(b amount) int { return a.value().Cmp(b.value()) }

func (a amount) above(b amount) bool { return a.compare(b) > 0 }

// maxCPUs is more than a sidecar can use. A higher amount lacks its unit, or has a wrong one.
const maxCPUs amount = "32"

// requirements are the resources of a container or of a whole pod.
type requirements struct {
	Requests, Limits struct{ CPU, Memory amount }
}

// bounds are the request and the limit of one resource.
type bounds struct{ request, limit amount }

var resourceNames = []string{"cpu", "memory"}

// of returns the bounds of cpu or memory. r may be nil.
func (r *requirements) of(name string) bounds {
	switch {
	case r == nil:
		return bounds{}
	case name == "cpu":
		return bounds{r.Requests.CPU, r.Limits.CPU}
	}
	return bounds{r.Requests.Memory, r.Limits.Memory}
}

// guaranteed reports whether the containers give the pod the QoS class Guaranteed: each has limits
// for CPU and memory, and equal requests. A missing request equals the limit. If the pod has
// pod-level resources, only these count.
func (p *pod) guaranteed() bool {
	for _, name := range resourceNames {
		loose := func(c container) bool {
			b := c.Resources.of(name)
			return !b.limit.above("0") || b.request != "" && b.limit.above(b.request)
		}
		if p.Spec.Resources.of(name) != (bounds{}) || slices.ContainsFunc(p.Spec.Containers, loose) || slices.ContainsFunc(p.Spec.InitContainers, loose) {
			return false
		}
	}
	return len(p.Spec.Containers) > 0
}

// guaranteedLimits are for a sidecar in a Guaranteed pod, if nobody has set its limits. The usual
// request would be too low as a limit: it would delay every acknowledgement.
var guaranteedLimits = map[string]amount{"cpu": "250m", "memory": "512Mi"}

// lowestShare returns the lowest ratio of request to limit among the pod's containers. It is nil
// if one has no limit.
func (p *pod) lowestShare(name string) *big.Rat {
	var lowest *big.Rat
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		b := c.Resources.of(name)
		if !b.limit.above("0") {
			return nil
		}
		share := new(big.Rat).Quo(cmp.Or(b.request, b.limit).value(), b.limit.value())
		if lowest == nil || share.Cmp(lowest) < 0 {
			lowest = share
		}
	}
	return lowest
}

// hasDefaultLimit reports whether a LimitRange has given a container of the pod this limit. It will
// give the sidecar one too. The annotation has parts such as "cpu, memory limit for container app".
func (p *pod) hasDefaultLimit(name string) bool {
	for part := range strings.SplitSeq(p.Metadata.Annotations["kubernetes.io/limit-ranger"], ";") {
		if names, _, ok := strings.Cut(part, " limit for "); ok && strings.Contains(names, name) {
			return true
		}
	}
	return false
}

// addedLimits holds a sidecar's default requests, and the range of a limit that the injector adds
// by itself. 500m is enough for about 9,000 requests a second, and leaves most of a quota to the
// applications.
var addedLimits = map[string]struct{ request, lowest, highest amount }{
	"cpu":    {"50m", "200m", "500m"},
	"memory": {"64Mi", "512Mi", "512Mi"},
}

// addedLimit returns the limit that the injector adds by itself. Within its range, it is the
// highest limit of the pod's containers, because a LimitRange's maximum for containers must allow
// that value.
// It comes from the pod alone. To see quotas and LimitRanges, the injector would need the right to read them in all
// namespaces.
func (p *pod) addedLimit(name string) amount {
	limit := addedLimits[name].lowest
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		limit = slices.MaxFunc([]amount{limit, c.Resources.of(name).limit}, amount.compare)
	}
	return slices.MinFunc([]amount{addedLimits[name].highest, limit}, amount.compare)
}

// limitedLike adds a missing limit if all containers of the pod have one, because a ResourceQuota
// on limits refuses a pod in which one container has none. Unless the pod has chosen the CPU
// request, it also raises that request to the pod's own ratio of request to limit. A LimitRange's
// maxLimitRequestRatio must allow that ratio.
func (b bounds) limitedLike(p *pod, name string, chosen bool) bounds {
	share := p.lowestShare(name)
	if b.limit != "" || share == nil || p.hasDefaultLimit(name) {
		return b
	}
	b.request = cmp.Or(b.request, addedLimits[name].request) // otherwise Kubernetes requests the whole limit
	b.limit = slices.MaxFunc([]amount{p.addedLimit(name), b.request}, amount.compare)
	minRequest := share.Mul(share, b.limit.value())
	if name == "cpu" && !chosen && minRequest.Cmp(b.request.value()) > 0 {
		millis, _ := minRequest.Quo(minRequest, amountUnits["m"]).Float64()
		b.request = amount(fmt.Sprintf("%.0fm", math.Ceil(millis)))
	}
	return b
}

// resourcesFor returns the bounds of the sidecar's CPU and memory. The pod's annotations override
// the template. If Kubernetes would refuse the combination, the template's values are adjusted.
func (s *template) resourcesFor(p *pod, w *podOptions) (all map[string]bounds, warnings []string, err error) {
	all = make(map[string]bounds)
	guaranteed := p.guaranteed()
	for _, name := range resourceNames {
		wanted := bounds{amount(w.resources[resource{"requests", name}]), amount(w.resources[resource{"limits", name}])}
		b := wanted
		// A pod with pod-level resources is refused if its containers ask for more.
		if p.Spec.Resources.of(name) == (bounds{}) {
			b = bounds{cmp.Or(b.request, s.amount("requests", name)), cmp.Or(b.limit, s.amount("limits", name))}
		} else if b.limit != "" && b.request == "" {
			// Kubernetes would request the whole limit. But it may have set the pod's request to the sum of the other containers already.
			b.request = "0"
		}
		largest := slices.MaxFunc([]amount{wanted.request, wanted.limit}, amount.compare)
		if whole := p.Spec.Resources.of(name).limit; whole.above("0") && largest.above(whole) {
			return nil, nil, fmt.Errorf("the annotations give the sidecar %s of %s, but the whole pod has a limit of %s: lower %s%[2]s-limit and %[4]s%[2]s-request, or raise the pod's limit", largest, name, whole, prefix)
		}
		if name == "cpu" && largest.above(maxCPUs) {
			warnings = append(warnings, fmt.Sprintf("the annotations give the sidecar %s whole processors: for thousandths of one, write m, as in 500m", largest))
		}
		for _, a := range []amount{wanted.request, wanted.limit} {
			if name == "memory" && a.above("0") && amount("1Mi").above(a) { // 512 is bytes, and 512m half a byte
				warnings = append(warnings, fmt.Sprintf("the annotations give the sidecar %s of memory, which is less than a mebibyte: write Mi, as in 512Mi", a))
			}
		}
		both := wanted.request != "" && wanted.limit != ""
		switch {
		case !b.limit.above("0") || !b.request.above(b.limit):
		case both:
			return nil, nil, fmt.Errorf("annotation %s%s-request: %s is more than %[1]s%[2]s-limit, %[4]s", prefix, name, b.request, b.limit)
		case wanted.request != "":
			b.limit = b.request
		default:
			b.request = b.limit
		}
		switch {
		case !guaranteed:
			if p.Spec.Resources.of(name) == (bounds{}) && !s.NoAddedLimits {
				b = b.limitedLike(p, name, wanted.request != "")
			}
		case both && b.limit.above(b.request):
			warnings = append(warnings, fmt.Sprintf("the pod loses its QoS class Guaranteed, since %s%s-request is less than %[1]s%[2]s-limit: remove one of them", prefix, name))
		default:
			unlimited := !b.limit.above("0")
			if unlimited {
				b.limit = slices.MaxFunc([]amount{guaranteedLimits[name], b.request}, amount.compare)
			}
			b.request = b.limit
			if unlimited || wanted.request != "" && b.request.above(wanted.request) {
				warnings = append(warnings, fmt.Sprintf("so that the pod keeps its QoS class Guaranteed, the sidecar gets %s of %s as request and limit: choose another amount with %s%[2]s-limit", b.limit, name, prefix))
			}
		}
		all[name] = b
	}
	return all, warnings, nil
}

// amount returns a request or a limit of the template.
func (s *template) amount(kind, name string) amount {
	resources, _ := s.Container["resources"].(map[string]any)
	of, _ := resources[kind].(map[string]any)
	if of[name] == nil {
		return ""
	}
	return amount(fmt.Sprint(of[name]))
}

// setResources gives a container these bounds, and leaves its other resources as they are.
func setResources(c map[string]any, all map[string]bounds) {
	resources := make(map[string]any)
	old, _ := c["resources"].(map[string]any)
	maps.Copy(resources, old)
	set := func(kind, name string, a amount) {
		of := make(map[string]any)
		old, _ := resources[kind].(map[string]any)
		maps.Copy(of, old)
		of[name] = string(a)
		if a == "" {
			delete(of, name)
		}
		resources[kind] = of
		if len(of) == 0 {
			delete(resources, kind)
		}
	}
	for name, b := range all {
		set("requests", name, b.request)
		set("limits", name, b.limit)
	}
	c["resources"] = resources
}
