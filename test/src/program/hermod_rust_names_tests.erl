-module(hermod_rust_names_tests).
-include_lib("eunit/include/eunit.hrl").

demangle(Symbol) -> hermod_rust_names:demangle(iolist_to_binary(Symbol)).

names_test_() ->
    [?_assertEqual({ok, unicode:characters_to_binary(Name)}, demangle(Symbol))
     || {Symbol, Name} <- [
        {"_ZN3app5parse17h0123456789abcdefE.llvm.42", "app::parse"},
        {"_ZN3app8caf$ue9$17h0123456789abcdefE", "app::café"},
        {"_ZN3app28_$u7b$$u7b$closure$u7d$$u7d$17h0123456789abcdefE", "app::{{closure}}"},
        {"_RNCNCNvCs1_3app5parse00B5_.llvm.42", "app::parse::{{closure}}::{{closure}}"},
        {"_RNvXsj_NtCsgEmfK2I1SDS_4core3fmtcNtB5_5Debug3fmt", "<char as core::fmt::Debug>::fmt"},
        {"_RINvC3app1fAhj10_FUKCRL_eEuE", "app::f<[u8; _], fn(&str) -> ()>"},
        {"_RINvC3app1fDINtB2_1ThEp4ItemhEL_E", "app::f<dyn app::T<..>>"}]].

other_symbols_test_() ->
    [?_assertEqual(error, demangle(Symbol))
     || Symbol <- ["", "main", "_ZN3app5parseEv", "_ZN99a", "_R", "_RNvC3app9f", "_Reset"]].

a_cycle_of_references_ends_test() ->
    ?assertEqual(error, demangle("_RB_")),
    ?assertEqual(error, demangle("_RYB_B_")).

runtime_test_() ->
    [?_assertEqual({Name, Expected}, {Name, hermod_rust_names:is_runtime(list_to_binary(Name))})
     || {Name, Expected} <- [
        {"std::process::abort", true},
        {"__rust_start_panic", true},
        {"<str>::repeat", true},
        {"core::ptr::drop_in_place<fn() -> app::Node>", true},
        {"<&T as core::fmt::Debug>::fmt", true},
        {"<app::Node as core::fmt::Debug>::fmt", false},
        {"<alloc::vec::Vec<T> as app::Render>::render", false},
        {"rustls::read", false},
        {"ts_parser_parse", false}]].
