package deploytest

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// iamActions maps API calls to their IAM actions where the names differ.
var iamActions = map[string][]string{
	"s3:HeadObject":              {"s3:GetObject"},
	"s3:HeadBucket":              {"s3:ListBucket"},
	"s3:ListObjectsV2":           {"s3:ListBucket"},
	"s3:GetObject":               {"s3:GetObject", "kms:Decrypt"},
	"s3:PutObject":               {"s3:PutObject", "kms:GenerateDataKey"},
	"s3:CopyObject":              {"s3:GetObject", "s3:PutObject"},
	"s3:CreateMultipartUpload":   {"s3:PutObject"},
	"s3:UploadPart":              {"s3:PutObject"},
	"s3:UploadPartCopy":          {"s3:GetObject", "s3:PutObject"},
	"s3:CompleteMultipartUpload": {"s3:PutObject"},
	"sqs:DeleteMessageBatch":     {"sqs:DeleteMessage"},
}

// libraryActions lists the IAM actions of libraries that call AWS on our behalf, keyed by import path
// suffix.
var libraryActions = map[string][]string{
	"/credentials/stscreds": {"sts:AssumeRole"},
	// franz-go needs these actions to read partitions without a consumer group.
	"/franz-go/pkg/sasl/aws": {"kafka-cluster:Connect", "kafka-cluster:DescribeTopic",
		"kafka-cluster:DescribeTopicDynamicConfiguration", "kafka-cluster:ReadData"},
}

// producerDirs lists directories whose code only produces records to streams. Cluster nodes never run
// that code, so the IAM policy need not allow its AWS calls.
var producerDirs = []string{"bench", "examples", "node/demo", "test/clustertest"}

// TestPolicy checks that deploy/aws/policy.json allows exactly the AWS SDK calls in the source.
func TestPolicy(t *testing.T) {
	text := read(t, "deploy/aws/policy.json")
	var policy struct{ Statement []struct{ Action []string } }
	must(t, json.Unmarshal([]byte(text), &policy))
	var allowed []string
	for _, s := range policy.Statement {
		allowed = append(allowed, s.Action...)
	}
	needed := neededActions(t)
	for action, file := range needed {
		if !slices.Contains(allowed, action) {
			t.Errorf("%s needs %s: add it to deploy/aws/policy.json and docs/operations/aws.md", file, action)
		}
	}
	for _, action := range allowed {
		if needed[action] == "" {
			t.Errorf("deploy/aws/policy.json allows %s, which no call needs", action)
		}
	}
	if !strings.Contains(read(t, "docs/operations/aws.md"), text) {
		t.Error("docs/operations/aws.md has another policy than deploy/aws/policy.json")
	}
}

// neededActions maps each required IAM action to a source file that needs it.
func neededActions(t *testing.T) map[string]string {
	needed := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (slices.Contains(producerDirs, name) || d.Name()[0] == '.' || d.Name() == "node_modules" || d.Name() == "testdata"):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		if text := read(t, name); strings.Contains(text, "/aws") {
			for _, action := range actionsOf(t, name, text) {
				needed[action] = name
			}
		}
		return nil
	}))
	return needed
}

// actionsOf returns the IAM actions that a source file needs. It recognizes AWS SDK calls by their
// input types, such as s3.GetObjectInput, and Glue calls by their X-Amz-Target header.
func actionsOf(t *testing.T, name, text string) (actions []string) {
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	must(t, err)
	services := map[string]string{} // AWS services by their import name in this file
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, `"`)
		for end, its := range libraryActions {
			if strings.HasSuffix(imported, end) {
				actions = append(actions, its...)
			}
		}
		if strings.Contains(imported, "aws-sdk-go-v2/feature/") {
			t.Errorf("%s imports %s: say in helpers which calls that makes", name, imported)
		}
		if dir, service := path.Split(imported); strings.HasSuffix(dir, "aws-sdk-go-v2/service/") {
			local := service
			if spec.Name != nil {
				local = spec.Name.Name
			}
			services[local] = service
		}
	}
	for n := range ast.Preorder(file) {
		if lit, ok := n.(*ast.BasicLit); ok {
			if call, isGlue := strings.CutPrefix(strings.Trim(lit.Value, `"`), "AWSGlue."); isGlue {
				actions = append(actions, "glue:"+call)
			}
		}
		sel, ok := n.(*ast.SelectorExpr)
		if !ok {
			continue
		}
		pkg, _ := sel.X.(*ast.Ident)
		if call, isInput := strings.CutSuffix(sel.Sel.Name, "Input"); isInput && services[pkg.String()] != "" {
			actions = append(actions, actionsFor(services[pkg.Name]+":"+call)...)
		}
	}
	return actions
}

func actionsFor(call string) []string {
	if actions, ok := iamActions[call]; ok {
		return actions
	}
	return []string{call}
}
