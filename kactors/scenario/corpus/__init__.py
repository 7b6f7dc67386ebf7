"""The work of ``kactors corpus``: checks that scenarios and ``perturb`` reveal planted bugs."""
