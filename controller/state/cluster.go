package state

import (
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// bootstrap sets the cluster ID. Only the first call has an effect, so controllers may race.
func (t *tx) bootstrap(c *pb.Bootstrap) (proto.Message, error) {
	if t.ClusterID != "" {
		return nil, nil
	}
	if c.ClusterId == "" {
		return nil, apierr.Invalid("cannot bootstrap the cluster: the cluster id is empty")
	}
	t.ClusterID = c.ClusterId
	if c.Admin != nil {
		t.roles.Set(t.entry(), clone(c.Admin))
	}
	return nil, nil
}

func settingChange(key, value string, deleted bool) *pb.Change {
	return &pb.Change{Deleted: deleted, Entity: &pb.Change_Setting{Setting: &pb.Setting{Key: key, Value: value}}}
}

func (t *tx) putSetting(c *pb.PutSetting) (proto.Message, error) {
	if c.Key == "" {
		return nil, apierr.Invalid("the setting has no name")
	}
	if c.Deleted {
		t.settings.Delete(c.Key)
	} else {
		t.settings.Set(c.Key, c.Value)
	}
	t.changed(settingChange(c.Key, c.Value, c.Deleted))
	return nil, nil
}
