//go:build integration

package deploytest

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const region = "eu-west-1"

// template is a synthesized CloudFormation stack. In these tests, a resource's physical ID equals
// its logical ID, and its ARN is that ID with the prefix "arn:".
type template struct {
	t         *testing.T
	resources map[string]tree
	addresses map[string]string // IP addresses of the network interfaces
}

func readTemplate(t *testing.T, name string) *template {
	raw, err := os.ReadFile(name)
	must(t, err)
	tpl := &template{t: t, resources: parseJSON(t, string(raw)).at("Resources").fields(), addresses: map[string]string{}}
	for _, id := range tpl.all("EC2::NetworkInterface") {
		tpl.addresses[id] = newAddress()
	}
	return tpl
}

// all returns the ids of the resources of a type.
func (tpl *template) all(kind string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(tpl.resources)), func(id string) bool { return tpl.resources[id].at("Type").text() != "AWS::"+kind })
}

// property returns a property of the resource that ref refers to.
func (tpl *template) property(ref tree, path string) tree {
	return tpl.resources[tpl.resolve(ref)].at("Properties/" + path)
}

var substitution = regexp.MustCompile(`\$\{(AWS::\w+)\}`)

// resolve evaluates the intrinsic functions of CloudFormation.
func (tpl *template) resolve(n tree) string {
	for function, arg := range n.fields() {
		args := arg.list()
		switch function {
		case "Ref":
			return tpl.ref(arg.text())
		case "Fn::Base64":
			return tpl.resolve(arg)
		case "Fn::Sub":
			return substitution.ReplaceAllStringFunc(arg.text(), func(v string) string { return tpl.ref(v[2 : len(v)-1]) })
		case "Fn::Join":
			var parts []string
			for _, part := range args[1].list() {
				parts = append(parts, tpl.resolve(part))
			}
			return strings.Join(parts, args[0].text())
		case "Fn::GetAtt":
			if args[1].text() == "PrimaryPrivateIpAddress" {
				return tpl.addresses[args[0].text()]
			}
			return "arn:" + tpl.ref(args[0].text())
		}
		tpl.t.Errorf("the test does not know %s", function)
	}
	return n.text()
}

func (tpl *template) ref(id string) string {
	switch r := tpl.resources[id]; {
	case id == "AWS::Region":
		return region
	case r.v == nil:
		return strings.TrimPrefix(id, "AWS::")
	case r.at("Type").text() == "AWS::S3::Bucket":
		return bucket
	case r.at("Type").text() == "AWS::Kinesis::Stream":
		return r.at("Properties/Name").text()
	case r.at("Type").text() == "AWS::EC2::Volume":
		return "vol-" + id
	}
	return id
}

// allows reports whether a role may perform an action on a resource, given as an ARN suffix.
func (tpl *template) allows(role, action, resource string) bool {
	for _, id := range tpl.all("IAM::Policy") {
		policy := tpl.resources[id].at("Properties")
		if tpl.resolve(policy.at("Roles").list()[0]) != role {
			continue
		}
		for _, statement := range policy.at("PolicyDocument/Statement").list() {
			covers := func(r tree) bool {
				arn := tpl.resolve(r)
				prefix, open := strings.CutSuffix(arn[strings.LastIndexByte(arn, ':')+1:], "*")
				return prefix == resource || open && strings.HasPrefix(resource, prefix)
			}
			if slices.Contains(statement.at("Action").texts(), action) && slices.ContainsFunc(statement.at("Resource").list(), covers) {
				return true
			}
		}
	}
	return false
}

// groups returns the Auto Scaling groups in the order in which CloudFormation creates them.
func (tpl *template) groups() (out []string) {
	for left := tpl.all("AutoScaling::AutoScalingGroup"); len(left) > 0; {
		i := slices.IndexFunc(left, func(id string) bool {
			return !slices.ContainsFunc(tpl.resources[id].at("DependsOn").texts(), func(other string) bool { return slices.Contains(left, other) })
		})
		out = append(out, left[i])
		left = slices.Delete(left, i, i+1)
	}
	return out
}
