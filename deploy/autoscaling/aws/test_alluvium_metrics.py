"""Tests of the metrics function that need no cluster. Run with: python3 -m unittest"""

import unittest

from alluvium_metrics import loss_horizons


def partition(number, horizon, lag):
    labels = f'{{partition="{number}",table="orders"}}'
    return (f"alluvium_server_consumer_loss_horizon_seconds{labels} {horizon}\n"
            f"alluvium_server_consumer_lag_seconds{labels} {lag}\n")


class LossHorizons(unittest.TestCase):
    def test_short_retention_without_lag_does_not_count(self):
        self.assertEqual(loss_horizons(partition(0, 1800, 0) + partition(1, 86000, 400)), [86000])

    def test_unknown_horizon_does_not_count(self):
        self.assertEqual(loss_horizons(partition(0, -1, 400) + partition(1, 0, 90000)), [0])


if __name__ == "__main__":
    unittest.main()
