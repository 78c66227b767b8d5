"""A test table for Superset's time grains, with expected results computed in Python."""
import collections
import datetime

from cluster import table_of

EPOCH = datetime.datetime(1970, 1, 1)
# Steps grow from a fraction of a second to days, and cross two year boundaries and a leap day.
TIMES = [datetime.datetime(2023, 12, 31, 23, 59, 58) + datetime.timedelta(milliseconds=i**4 * 17 + i * 300) for i in range(220)]


def millis(t):
    return (t - EPOCH) // datetime.timedelta(milliseconds=1)


def seconds(n):
    return lambda t: EPOCH + datetime.timedelta(seconds=millis(t) // (1000 * n) * n)


def months(n):
    return lambda t: datetime.datetime(t.year, (t.month - 1) // n * n + 1, 1)


GRAINS = {
    None: lambda t: t, "PT1S": seconds(1), "PT1M": seconds(60), "PT5M": seconds(300), "PT10M": seconds(600), "PT15M": seconds(900),
    "PT30M": seconds(1800), "PT1H": seconds(3600), "P1D": seconds(86400), "P1W": lambda t: seconds(86400)(t) - datetime.timedelta(days=t.weekday()),
    "P1M": months(1), "P3M": months(3), "P1Y": months(12),
}


def point(value):
    return value if isinstance(value, datetime.datetime) else EPOCH + datetime.timedelta(milliseconds=value)


def wanted(grain, start=EPOCH):
    """Returns the sum of n per period of the grain, beginning at start."""
    sums = collections.Counter()
    for i, t in enumerate(TIMES):
        if t >= start:
            sums[GRAINS[grain](t)] += i
    return dict(sums)


def make_table():
    table_of({
        "schemaName": "grains", "metricFieldSpecs": [{"name": "n", "dataType": "INT"}],
        "dateTimeFieldSpecs": [
            {"name": "ts", "dataType": "TIMESTAMP", "format": "1:MILLISECONDS:TIMESTAMP", "granularity": "1:MILLISECONDS"},
            {"name": "ms", "dataType": "LONG", "format": "1:MILLISECONDS:EPOCH", "granularity": "1:MILLISECONDS"},
            {"name": "sec", "dataType": "LONG", "format": "1:SECONDS:EPOCH", "granularity": "1:SECONDS"}],
    }, [{"n": i, "ts": millis(t), "ms": millis(t), "sec": millis(t) // 1000} for i, t in enumerate(TIMES)])
