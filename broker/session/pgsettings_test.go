package session_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
)

// TestSettingsOfPostgreSQL checks that the settings which clients commonly set behave as in
// PostgreSQL 15.
func TestSettingsOfPostgreSQL(t *testing.T) {
	e := testengine.New(t).Engine(session.Config{})
	s := openSession(t, e, session.Options{Params: map[string]string{"options": "-c jit=off -c work_mem=64MB --extra-float-digits=-1", "post_auth_delay": "0"}})
	play(t, s, `
		show extra_float_digits                          => -1
		show jit                                         => off
		show work_mem                                    => 64MB
		set work_mem = '10kB'                            => 22023
		set work_mem = 1024                              => SET
		show work_mem                                    => 1MB
		set work_mem = 'much'                            => 22023
		reset work_mem                                   => RESET
		show work_mem                                    => 64MB
		set effective_cache_size = '1GB'                 => SET
		select setting, unit, min_val, vartype, context from pg_settings where name = 'effective_cache_size' => 131072|8kB|1|integer|user
		set random_page_cost = 1.1                       => SET
		show random_page_cost                            => 1.1
		set cursor_tuple_fraction = 2                    => 22023
		set session_replication_role = replica           => SET
		set plan_cache_mode = sometimes                  => 22023
		set shared_buffers = '1GB'                       => 55P02
		set autovacuum = off                             => 55P02
		set post_auth_delay = 1                          => 55P02
		set block_size = 8192                            => 55P02
		show block_size                                  => 8192
		set no_such_setting = 1                          => 42704
		set quote_all_identifiers = on                   => 0A000
		set quote_all_identifiers = off                  => SET
		set default_tablespace = ''                      => SET
		set default_table_access_method = heap           => SET
		set time zone interval '+02:00' hour to minute   => SET
		select timestamptz '2024-01-01 00:00+00'         => 2024-01-01 02:00:00+02
		reset timezone                                   => RESET
		begin                                            => BEGIN
		set local enable_seqscan = off                   => SET
		set jit = on                                     => SET
		savepoint a                                      => SAVEPOINT
		set jit = off                                    => SET
		rollback to a                                    => ROLLBACK
		show jit                                         => on
		show enable_seqscan                              => off
		commit                                           => COMMIT
		show enable_seqscan                              => on
		show jit                                         => on
		set standard_conforming_strings = off            => SET
		select 'it\'s', '\x41'                           => it's|A
		set standard_conforming_strings = on             => SET
		select '\x41'                                    => \x41
	`)
	reader := openSession(t, e, session.Options{User: "reader", Reader: true})
	play(t, reader, `
		set log_statement = 'all' => 42501
		set work_mem = '1MB'      => SET
	`)
}
