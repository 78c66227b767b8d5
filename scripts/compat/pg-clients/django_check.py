"""Tests Django's migrations, bulk writes and inspectdb, also on the tables that table_models.py leaves behind.

Usage: django_check.py PORT
"""

import decimal
import io
import os
import sys

import django
from django.conf import settings
from django.core.management import call_command
from django.db import IntegrityError, connection, migrations, models, transaction
from django.db.migrations.state import ProjectState

settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"], "PORT": sys.argv[1]}},
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth"],
)
django.setup()


def expect(got, want):
    assert got == want, f"got {got}, want {want}"


def expect_violation(write):
    try:
        with transaction.atomic():
            write()
    except IntegrityError:
        return
    raise AssertionError("a write that violates a constraint succeeded")


def query(sql):
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return cursor.fetchall()


def migration(*operations):
    m = migrations.Migration("test", "store")
    m.operations = list(operations)
    return m


def inspectdb(*tables):
    """Returns the model classes that inspectdb generates, by table name."""
    source = io.StringIO()
    call_command("inspectdb", *tables, stdout=source)
    assert "Unable to inspect" not in source.getvalue() and "is a guess" not in source.getvalue(), source.getvalue()
    scope = {"__name__": "inspected"}
    exec(source.getvalue().replace("class Meta:", "class Meta:\n        app_label = 'inspected'"), scope)
    return {m._meta.db_table: m for m in scope.values() if isinstance(m, type) and issubclass(m, models.Model)}


CREATE = migration(
    migrations.CreateModel("Device", [
        ("id", models.AutoField(primary_key=True)),
        ("name", models.CharField(max_length=10, unique=True)),
        ("seen", models.IntegerField(null=True)),
        ("code", models.CharField(max_length=10, default="7")),
    ]),
    migrations.CreateModel("Reading", [
        ("id", models.BigAutoField(primary_key=True)),
        ("device", models.ForeignKey("store.Device", models.CASCADE)),
        ("value", models.IntegerField()),
    ]),
)
ALTER = migration(
    migrations.AlterField("Device", "id", models.BigAutoField(primary_key=True)),
    migrations.AlterField("Device", "name", models.CharField(max_length=40, unique=True)),
    migrations.AlterField("Device", "code", models.IntegerField(default=7)),
    migrations.AlterField("Device", "seen", models.IntegerField(default=0)),
    migrations.AddField("Device", "settings", models.JSONField(default=dict)),
    migrations.RenameField("Reading", "value", "level"),
    migrations.AlterField("Reading", "level", models.DecimalField(max_digits=8, decimal_places=2)),
    migrations.AddConstraint("Reading", models.CheckConstraint(condition=models.Q(level__gte=0), name="level_positive")),
    migrations.AlterUniqueTogether("Reading", {("device", "level")}),
    migrations.AddIndex("Reading", models.Index(fields=["level"], name="reading_level")),
    migrations.RenameModel("Reading", "Sample"),
)


def check_builtin_migrations():
    call_command("migrate", verbosity=0)
    expect(query("SELECT count(*) FROM auth_permission"), [(16,)])
    call_command("migrate", "contenttypes", "zero", verbosity=0)
    expect([table for table in connection.introspection.table_names() if table.startswith("auth_")], [])


def check_bulk_writes(apps):
    """Django assigns the returned primary keys to its objects by position."""
    Device, Reading = apps.get_model("store", "Device"), apps.get_model("store", "Reading")
    first = Device.objects.bulk_create(Device(name=f"d{i}") for i in range(0, 40, 2))
    expect({d.name: d.pk for d in first}, dict(Device.objects.values_list("name", "pk")))
    devices = [Device(name=f"d{i}", seen=i or None) for i in reversed(range(40))]
    Device.objects.bulk_create(devices, update_conflicts=True, unique_fields=["name"], update_fields=["seen"])
    expect({d.name: d.pk for d in devices}, dict(Device.objects.values_list("name", "pk")))
    readings = Reading.objects.bulk_create(Reading(device=d, value=0) for d in devices)
    for r in readings:
        r.value = r.device.seen or 0
    expect(Reading.objects.bulk_update(readings, ["value"]), 40)
    expect(dict(Reading.objects.values_list("device__name", "value")), {f"d{i}": i for i in range(40)})
    expect_violation(lambda: Reading.objects.create(device_id=-1, value=0))


def check_altered(apps):
    Device, Sample = apps.get_model("store", "Device"), apps.get_model("store", "Sample")
    expect(set(Sample.objects.values_list("device__name", "device__seen", "device__code", "level")), {(f"d{i}", i, 7, i) for i in range(40)})
    highest = Device.objects.latest("pk").pk
    device = Device.objects.create(name="a name of more than ten characters", settings={"on": True})
    assert device.pk > highest, f"the sequence restarted at {device.pk}"
    expect(Device.objects.get(settings__on=True).pk, device.pk)
    Sample.objects.create(device=device, level=decimal.Decimal("1.25"))
    expect_violation(lambda: Sample.objects.create(device=device, level=decimal.Decimal("1.25")))
    expect_violation(lambda: Sample.objects.create(device=device, level=-1))
    expect_violation(lambda: Device.objects.create(name="d1"))
    expect_violation(lambda: Device.objects.create(name="unseen", seen=None))

    found = inspectdb("store_device", "store_sample")
    fields = {f.name: (f.get_internal_type(), f.null, f.unique) for f in found["store_device"]._meta.fields}
    expect(fields, {
        "id": ("BigAutoField", False, True), "name": ("CharField", False, True), "seen": ("IntegerField", False, False),
        "code": ("IntegerField", False, False), "settings": ("JSONField", False, False),
    })
    sample = found["store_sample"]
    expect(sample._meta.unique_together, (("device", "level"),))
    expect(sample.objects.get(device__name=device.name).level, decimal.Decimal("1.25"))
    expect(device.delete()[0], 2)


def check_own_migrations():
    with connection.schema_editor() as editor:
        created = CREATE.apply(ProjectState(), editor)
    check_bulk_writes(created.apps)
    with connection.schema_editor() as editor:
        altered = ALTER.apply(created.clone(), editor)
    check_altered(altered.apps)
    with connection.schema_editor() as editor:
        ALTER.unapply(created.clone(), editor)
    expect(query("SELECT count(*), sum(value), min(code) FROM store_reading r JOIN store_device d ON d.id = r.device_id"), [(40, 780, "7")])
    with connection.schema_editor() as editor:
        CREATE.unapply(ProjectState(), editor)


def check_table_models():
    tables = dict(query(r"SELECT table_name, is_insertable_into = 'YES' FROM information_schema.tables WHERE table_name LIKE 'model\_%'"))
    assert tables, "table_models.py has not run"
    for table, inspected in inspectdb(*tables).items():
        expect([(f.column, f.get_internal_type()) for f in inspected._meta.fields if f.column == "v"], [("v", "TextField")])
        # Django needs a primary key, which some of the tables lack.
        meta = type("Meta", (), {"app_label": "models", "db_table": table})
        Row = type(table, (models.Model,), {"__module__": __name__, "Meta": meta, "id": models.IntegerField(primary_key=True), "v": models.TextField()})
        before = query(f"SELECT count(*), sum(id) FROM {table}")
        if tables[table]:
            Row.objects.bulk_create(Row(id=i, v="new") for i in (-13, -12, -11))
            expect(Row.objects.filter(id__in=[-12, -20]).update(v="changed"), 1)
            expect(list(Row.objects.filter(id__lt=-10).order_by("id").values_list("v", flat=True)), ["new", "changed", "new"])
            expect(Row.objects.filter(id__lt=-10).delete()[0], 3)
        expect([tuple(Row.objects.aggregate(n=models.Count("*"), ids=models.Sum("id")).values())], before)
    return len(tables)


check_builtin_migrations()
check_own_migrations()
print(f"Django {django.__version__} migrates, writes in bulk, and inspects {check_table_models()} table models")
