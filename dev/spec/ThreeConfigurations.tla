------------------------- MODULE ThreeConfigurations -------------------------
(***************************************************************************)
(* Reconfiguration with the constants of large/ThreeConfigurations.cfg,    *)
(* because TLC reads no tuples in a configuration file.                    *)
(***************************************************************************)
EXTENDS Reconfiguration

ThreeQuorums == <<{{1, 2}, {1, 3}, {2, 3}}, {{2, 3}, {2, 4}, {3, 4}}, {{1, 4}}>>
ThreeBallots == <<3, 2, 2>>
ManyStops    == {<<1, 1>>, <<1, 3>>, <<2, 2>>, <<3, 1>>}
=============================================================================
