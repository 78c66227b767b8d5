package ddl

import (
	"encoding/json"

	"github.com/alluviumdb/alluvium/api/pb"
)

// SQLSTATEs of DDL errors.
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

// PutObjectCommand returns the command that creates o, or replaces the object with o's ID and
// version. It sets o.Definition.
func PutObjectCommand(o *pb.SQLObject, definition any) (*pb.Command, error) {
	b, err := json.Marshal(definition)
	o.Definition = b
	return &pb.Command{Body: &pb.Command_PutObject{PutObject: &pb.PutObject{Object: o, ExpectedVersion: o.Version}}}, err
}

// CopyObject returns a copy of o with the given name and without a definition.
func CopyObject(o *pb.SQLObject, name string) *pb.SQLObject {
	return &pb.SQLObject{Id: o.Id, Version: o.Version, Kind: o.Kind, Name: name, Uses: o.Uses, Owner: o.Owner, CreatedMicros: o.CreatedMicros}
}

// CreateTableCommand returns the command that creates a table.
func CreateTableCommand(t *pb.Table) *pb.Command {
	return &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{Table: t}}}
}

// RenameTableCommand returns the command that renames a table if it still has the given version.
func RenameTableCommand(id, version uint32, raw string) *pb.Command {
	return &pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: &pb.ChangeTable{TableId: id, ExpectedVersion: version, Name: raw}}}
}

// DropObject returns the command that drops an object.
func DropObject(o *pb.SQLObject) *pb.Command {
	return &pb.Command{Body: &pb.Command_DeleteObject{DeleteObject: &pb.DeleteObject{Id: o.Id}}}
}
