"""Plans against reality: seeded commands on a lab, with an inventory of all nodes before and after each."""
