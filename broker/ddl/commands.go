package ddl

import (
	"encoding/json"

	"github.com/alluviumdb/alluvium/api/pb"
)

// SQLSTATEs of definitions.
const (
	DependentObjects = "2BP01"
	DuplicateSchema  = "42P06"

	DuplicateFunction = "42723"
	InvalidDefinition = "42P16"
	InvalidFunction   = "42P13"
	InvalidTableName  = "42602"
	InvalidForeignKey = "42830"
)

// DropTable returns the commands that drop a table with its schema.
func DropTable(name string) []*pb.Command {
	return []*pb.Command{
		{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: name}}},
		{Body: &pb.Command_DeleteSchema{DeleteSchema: &pb.DeleteSchema{Name: name}}},
	}
}

// PutObjectCommand makes an object, or changes the one with its id and version.
func PutObjectCommand(o *pb.SQLObject, definition any) (*pb.Command, error) {
	b, err := json.Marshal(definition)
	o.Definition = b
	return &pb.Command{Body: &pb.Command_PutObject{PutObject: &pb.PutObject{Object: o, ExpectedVersion: o.Version}}}, err
}

// CopyObject is an object under a name, to be changed.
func CopyObject(o *pb.SQLObject, name string) *pb.SQLObject {
	return &pb.SQLObject{Id: o.Id, Version: o.Version, Kind: o.Kind, Name: name, Uses: o.Uses, Owner: o.Owner, CreatedMicros: o.CreatedMicros}
}

func CreateTableCommand(t *pb.Table) *pb.Command {
	return &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{Table: t}}}
}

func RenameTableCommand(id, version uint32, raw string) *pb.Command {
	return &pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: &pb.ChangeTable{TableId: id, ExpectedVersion: version, Name: raw}}}
}

func DropObject(o *pb.SQLObject) *pb.Command {
	return &pb.Command{Body: &pb.Command_DeleteObject{DeleteObject: &pb.DeleteObject{Id: o.Id}}}
}
